package faults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// compete makes the agents compete for a new key every second. The returned function stops them,
// and checks that no two of them held a key at the same time. Their calls may fail.
func (s *testbed) compete(agents []*agent) (check func()) {
	type period struct {
		owner    string
		from, to int64
	}
	var mu sync.Mutex
	periods := map[string][]period{}
	ctx, stop := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	for _, a := range agents {
		running.Go(func() {
			for ; ctx.Err() == nil; pauseFor(ctx, time.Second-time.Duration(now())%time.Second) {
				key := fmt.Sprint("contested/", now()/int64(time.Second))
				if a.hold(key) != nil {
					continue
				}
				from := now()
				time.Sleep(100 * time.Millisecond)
				to := now()
				if a.release(key) == nil {
					mu.Lock()
					periods[key] = append(periods[key], period{a.Name, from, to})
					mu.Unlock()
				}
			}
		})
	}
	return func() {
		stop()
		running.Wait()
		counts := map[string]int{}
		for key, held := range periods {
			slices.SortFunc(held, func(a, b period) int { return cmp.Compare(a.from, b.from) })
			for i, p := range held {
				counts[p.owner]++
				if i > 0 && p.from < held[i-1].to {
					s.t.Errorf("%s had two owners at once: %+v and %+v", key, held[i-1], p)
				}
			}
		}
		s.t.Logf("contested locks: %v", counts)
		s.lockAndUnlock(agents, "recovered")
	}
}
