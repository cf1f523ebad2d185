package bench

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/platform/timing"
	"holdfast/internal/test/bubble"
)

// runAtRate runs the load against a service with fixed latencies, and returns the result and its
// printed form. The schedule is random, so the tests allow more than six standard deviations.
func runAtRate(t *testing.T, load Load, service slow) (Result, string) {
	result, err := Run(t.Context(), load, func(int, string) Owner { return service })
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := result.Print(&out, false); err != nil {
		t.Fatal(err)
	}
	return result, out.String()
}

func TestRateDoesNotDependOnLatency(t *testing.T) {
	for _, latency := range []time.Duration{time.Millisecond, 50 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			got, text := runAtRate(t, Load{Clients: 64, Rate: 200, Duration: 25 * time.Second, Warmup: 5 * time.Second}, slow{latency, latency})
			if math.Abs(got.PerSecond-200) > 20 || !near(got.Lock.P99, float64(latency.Microseconds())) || got.Overloaded || got.Failed() > 0 {
				t.Errorf("want about 200 pairs/s with a latency of %v, got\n%s", latency, text)
			}
		})
	}
}

func TestOverloadShowsInLatencyAndResult(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		// The clients complete half of the pairs, so one that starts after 20 s has waited for 10 s.
		got, text := runAtRate(t, Load{Clients: 2, Rate: 1000, Duration: 20 * time.Second}, slow{2 * time.Millisecond, 2 * time.Millisecond})
		if math.Abs(got.Lock.P50-5e6) > 1e6 || math.Abs(got.Lock.Longest-10e6) > 1e6 || got.Unlock.Longest != 2000 {
			t.Errorf("want locks to take 5 s (median) to 10 s, and unlocks 2 ms, got\n%s", text)
		}
		if got.Unfinished < 9000 || got.Unfinished > 11_000 || !strings.Contains(text, "\noverloaded: ") {
			t.Errorf("want an overload with about 10000 unfinished pairs, got\n%s", text)
		}
	})
}

func TestPairsInFlightAtTheEndAreUnfinished(t *testing.T) {
	for _, service := range []slow{{lock: time.Hour}, {unlock: 2 * time.Second}} {
		bubble.Test(t, func(t *testing.T) {
			got, text := runAtRate(t, Load{Clients: 400, Rate: 200, Duration: time.Second}, service)
			if got.Unfinished < 100 || got.Unfinished > 300 {
				t.Errorf("want about 200 unfinished pairs, got\n%s", text)
			}
		})
	}
}

func TestGapsBetweenArrivalsAreExponential(t *testing.T) {
	schedule := newArrivals(1000, 1)
	var gaps histogram
	for range 200_000 {
		due := schedule.take()
		gaps.add(schedule.next.Sub(due))
	}
	for _, q := range []float64{0.1, 0.5, 0.99} {
		got, want := gaps.quantile(q), time.Duration(-math.Log(1-q)*float64(time.Millisecond))
		if (got - want).Abs() > want/20 {
			t.Errorf("quantile %v is %v, want %v", q, got, want)
		}
	}
}

func TestLateTimersAddNoLatency(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		waits := func(timerDelay time.Duration) (all []time.Duration) {
			p := pacer{arrivals: newArrivals(1000, 1)}
			p.sleep = func(ctx context.Context, d time.Duration) bool { return timing.Sleep(ctx, d+timerDelay) }
			for range 50 {
				queued, _ := p.await(t.Context())
				all = append(all, queued)
				time.Sleep(500 * time.Microsecond)
			}
			return all
		}
		got, want := waits(time.Millisecond), waits(0)
		if !slices.Equal(got, want) || slices.Max(want) == 0 {
			t.Errorf("with late timers, requests waited for\n%v, want\n%v", got, want)
		}
	})
}
