package maxprocs

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
)

// phase is a period during which the simulated server would keep load CPUs busy.
type phase struct {
	load float64
	took time.Duration
}

// server simulates a process under load, and accumulates the CPU time that it receives.
type server struct {
	sync.Mutex
	load float64
	one  bool
	last time.Time
	sum  time.Duration
}

// used returns the CPU time so far. The caller must hold the mutex.
func (s *server) used() time.Duration {
	got := s.load
	if s.one {
		got = min(1, got)
	}
	now := time.Now()
	s.sum += time.Duration(got * float64(now.Sub(s.last)))
	s.last = now
	return s.sum
}

// changes returns the times at which a server under the given load switches, alternately to a
// single CPU and back to all CPUs.
func changes(t *testing.T, limits loadLimits, phases ...phase) (at []time.Duration) {
	bubble.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, stop := context.WithCancel(t.Context())
		s := &server{last: start}
		used := func() time.Duration {
			s.Lock()
			defer s.Unlock()
			return s.used()
		}
		use := func(one bool) {
			s.Lock()
			defer s.Unlock()
			if one == s.one {
				t.Error("use was called without a change")
			}
			s.used()
			s.one = one
			if ctx.Err() == nil {
				at = append(at, time.Since(start))
			}
		}
		go adapt(ctx, limits, used, use)
		for _, p := range phases {
			s.Lock()
			s.used()
			s.load = p.load
			s.Unlock()
			time.Sleep(p.took)
		}
		stop()
		synctest.Wait()
		if s.one {
			t.Error("one processor at the end, want all")
		}
	})
	return at
}

func TestOneProcessorIsUsedWhileItIsEnough(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		name       string
		processors int
		phases     []phase
		want       []time.Duration
	}{
		{"idle", 2, []phase{{0, 100 * s}}, []time.Duration{s}},
		{"load that fits on one CPU without the wake-ups", 2, []phase{{1.1, s}, {0.9, 100 * s}}, []time.Duration{s}},
		{"high load from the start", 2, []phase{{1.9, 100 * s}}, nil},
		{"a short burst", 2, []phase{{0.5, 20 * s}, {1, (maxBusy - 1) * busyInterval}, {0.5, 20 * s}}, []time.Duration{s}},
		{"load that outgrows one CPU", 2, []phase{{0.5, 20 * s}, {1.5, 10 * s}}, []time.Duration{s, 20*s + maxBusy*busyInterval}},
		{"a large machine switches earlier", 16, []phase{{0.6, 20 * s}, {0.8, s / 2}}, []time.Duration{s, 20*s + maxBusy*busyInterval}},
		{"a long computation on an idle server", 2, []phase{{0, s + 50*idleInterval}, {1, 9 * s / 10}, {0, 10 * s}},
			[]time.Duration{s, s + 51*idleInterval + (maxBusy-1)*busyInterval, 2*s + 51*idleInterval + (maxBusy-1)*busyInterval}},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := changes(t, limitsFor(test.processors), test.phases...)
			if !slices.EqualFunc(got, test.want, func(a, b time.Duration) bool { return (a - b).Abs() <= busyInterval }) {
				t.Errorf("changes after %v, want %v", got, test.want)
			}
		})
	}
}

// This load looks low enough for a single CPU, but saturates it.
func TestFutileAttemptsGetRare(t *testing.T) {
	got := changes(t, limitsFor(2), phase{1.1, time.Hour})
	if attempts := len(got) / 2; attempts < 60 || attempts > 70 {
		t.Errorf("%d attempts in an hour, want one a minute", attempts)
	}
}

func TestAdaptChangesGOMAXPROCS(t *testing.T) {
	// Adapt restores the default, which differs from the current value under go test -cpu.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	if runtime.GOMAXPROCS(0) == 1 {
		t.Skip("the machine has one processor")
	}
	if cpuTime() == 0 {
		t.Skip("the processor time is unknown")
	}
	t.Setenv("GOMAXPROCS", "")
	all := runtime.GOMAXPROCS(0)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		Adapt(ctx)
	}()
	for runtime.GOMAXPROCS(0) != 1 {
		time.Sleep(10 * time.Millisecond)
	}
	stop()
	if <-done; runtime.GOMAXPROCS(0) != all {
		t.Errorf("%d processors at the end, want %d", runtime.GOMAXPROCS(0), all)
	}
}

func TestAdaptRespectsGOMAXPROCS(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	Adapt(t.Context()) // must return immediately
}
