package busypoll

import (
	"runtime"
	"testing"
	"time"
)

const maxPoll = 100 * time.Microsecond

func newPollPolicy() *pollPolicy { return &pollPolicy{maxPoll: maxPoll} }

// exchange simulates reads on each connection in turn, each of which takes the given
// time, until other connections count as idle.
func exchange(now time.Time, took time.Duration, policies ...*pollPolicy) time.Time {
	for end := now.Add(2 * othersIdle); now.Before(end); {
		for _, p := range policies {
			p.end(now, now.Add(took))
			now = now.Add(took)
		}
	}
	return now
}

func TestOnlyTheSoleBusyConnectionPolls(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	now := time.Now()
	a, b := newPollPolicy(), newPollPolicy()
	if a.begin(now) {
		t.Error("a new connection polls")
	}
	if now = exchange(now, maxPoll-1, a); !a.begin(now) {
		t.Error("a connection whose messages follow closely does not poll")
	}
	if a.end(now, now.Add(maxPoll)); a.begin(now.Add(maxPoll)) {
		t.Error("a connection polls after a slow message")
	}
	if now = exchange(now, maxPoll/2, a, b); a.begin(now) || b.begin(now) {
		t.Error("one of two busy connections polls")
	}
	b.end(now, now.Add(1))
	now = now.Add(1)
	a.markActive() // a takes over from b
	a.markActive() // a is alone, so its next read is timed
	a.end(now, now.Add(1))
	if a.begin(now.Add(othersIdle)) || !a.begin(now.Add(othersIdle+1)) {
		t.Error("the other connection does not count as busy for othersIdle")
	}
}

func TestSomeReadsSleepOnOneProcessor(t *testing.T) {
	for processors, want := range map[int]int{1: 2, 2: 0} {
		func() {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
			p, slept := newPollPolicy(), 0
			now := exchange(time.Now(), maxPoll/2, p)
			for range 2 * sleepEvery {
				took := maxPoll / 2
				if !p.begin(now) {
					slept++
					took = time.Second
				}
				p.end(now, now.Add(took))
				now = now.Add(took)
			}
			if slept != want {
				t.Errorf("%d processors: %d of %d reads slept, not %d", processors, slept, 2*sleepEvery, want)
			}
		}()
	}
}

// If the sender needs the very processor that the reader keeps busy, nothing arrives
// until the reader sleeps, and then at once.
func TestFutilePollingStops(t *testing.T) {
	p, futile := newPollPolicy(), 0
	now := exchange(time.Now(), maxPoll/2, p)
	for range 1000 {
		took := maxPoll / 2
		if p.begin(now) {
			futile++
			took = 3 * maxPoll / 2
		}
		p.end(now, now.Add(took))
		now = now.Add(took)
	}
	if futile > 30 {
		t.Errorf("%d of 1000 reads polled although it was futile", futile)
	}
	polled := 0
	for range 1000 { // as if the sender had its own processor again
		if p.begin(now) {
			polled++
		}
		p.end(now, now.Add(maxPoll/2))
		now = now.Add(maxPoll / 2)
	}
	if polled < 900 {
		t.Errorf("only %d of 1000 reads poll where it is useful", polled)
	}
}
