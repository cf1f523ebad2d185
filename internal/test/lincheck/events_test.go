package lincheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/verify"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
)

// The events of a workload pass the check of holdfast verify: all of them, those from any moment on, those that remain
// when some are lost, and those of some keys.
func TestEventsHoldTheRules(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			events := eventsOf(t, seed)
			rng := rand.New(rand.NewPCG(seed, 0))
			verifyEvents(t, "all", verify.StreamChecker{}, events)
			for range 40 {
				from := rng.IntN(len(events))
				verifyEvents(t, fmt.Sprintf("from event %d on", from), verify.StreamChecker{}, events[from:])
			}
			var some []holdfast.Event
			for rest := events; len(rest) > 0; {
				n := min(len(rest), rng.IntN(200))
				some = append(some, rest[:n]...)
				rest = rest[min(len(rest), n+rng.IntN(10)):]
			}
			verifyEvents(t, "some are lost", verify.StreamChecker{}, some)
			for group := range 4 {
				prefix := fmt.Sprintf("seed-%d/%d/", seed, group)
				if group%2 == 1 {
					prefix = fmt.Sprintf("seed-%d/queue-%d", seed, group)
				}
				var filtered []holdfast.Event
				for _, e := range events {
					if strings.HasPrefix(e.Key, prefix) {
						filtered = append(filtered, e)
					}
				}
				verifyEvents(t, "filtered by "+prefix, verify.StreamChecker{Filtered: true}, filtered)
			}
		})
	}
}

// eventsOf returns the events of a workload.
func eventsOf(t *testing.T, seed uint64) (events []holdfast.Event) {
	bubble.Test(t, func(t *testing.T) {
		store := memory.New()
		defer store.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		watched, err := store.Watch(ctx, holdfast.WatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for e, err := range watched {
				if err == nil {
					events = append(events, e)
				}
			}
		}()
		work(t, seed, 8*time.Second, func(int) holdfast.Service { return store })
		synctest.Wait()
	})
	if len(events) < 1000 {
		t.Fatalf("the workload has only %d events", len(events))
	}
	return events
}

func verifyEvents(t *testing.T, which string, stream verify.StreamChecker, events []holdfast.Event) {
	t.Helper()
	for _, e := range events {
		stream.Add(e)
	}
	report := stream.Report()
	for _, f := range report.Findings {
		t.Errorf("%s: %s: %s: %s", which, f.Rule, f.Key, f.Message)
	}
}
