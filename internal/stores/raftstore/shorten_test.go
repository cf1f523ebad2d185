package raftstore

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/servicetest"
)

// A Redis client may take a lock for a day and then shorten its TTL. A later leader restarts the
// TTL, and must use the shorter value.
func TestShorterTimeToLiveSurvives(t *testing.T) {
	for name, test := range map[string]struct {
		nodes int
		lone  bool
	}{
		"one disk":    {1, true},
		"three nodes": {3, false},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newWorld(t, 1, test.nodes, test.lone, func(*world) {})
				ctx := context.Background()
				grant, err := w.leader().running().Lock(ctx, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: 24 * time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				left := func(when string, min, max time.Duration) {
					t.Helper()
					lock, err := w.leader().running().Get(ctx, "x")
					if err != nil || len(lock.Holders) != 1 || lock.Holders[0].Version != grant.Tokens[0].Version {
						t.Fatalf("%s: %+v, %v", when, lock, err)
					}
					if exp := lock.Holders[0].Exp; exp < min || exp > max {
						t.Errorf("%s: the remaining time is %v, want %v to %v", when, exp, min, max)
					}
				}
				update := func(exp time.Duration) {
					t.Helper()
					u := storeapi.Update{UID: "a", Token: grant.Tokens[0], Exp: exp}
					if done, err := servicetest.Update(ctx, w.leader().running(), []storeapi.Update{u}); err != nil || !done {
						t.Fatalf("exp %v: %v, %v", exp, done, err)
					}
				}
				restart := func() {
					n := w.leader()
					n.stop(n.running())
					n.start()
				}
				update(time.Minute)
				left("at first", 50*time.Second, time.Minute)
				restart()
				left("after a change of leader", 50*time.Second, time.Minute)
				update(time.Hour)
				restart()
				left("after an extension and a change of leader", time.Hour-10*time.Second, time.Hour)
				w.end()
			})
		})
	}
}
