package raftstore

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
)

// While one node runs an earlier release, a leader change restarts a long TTL. Afterwards, the lock
// keeps its remaining time.
func TestCheckpointsWaitForEveryMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false, func(w *world) {
			w.checkpoints.Speedup = simSpeedup
			w.nodes[0].isOfLevel0 = true
		})
		lock(t, w.leader().running().Store, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
		expectAfterCrash := func(want time.Duration) {
			t.Helper()
			time.Sleep(5 * time.Second)
			n := w.leader()
			n.crash(0)
			n.start()
			got, err := w.leader().running().Get(t.Context(), "x")
			if err != nil || len(got.Holders) != 1 || (got.Holders[0].Exp-want).Abs() > time.Second {
				t.Errorf("got %+v, %v; want about %v left", got, err, want)
			}
		}
		expectAfterCrash(time.Minute)
		w.nodes[0].restart(false)
		expectAfterCrash(55 * time.Second)
		expectAfterCrash(50 * time.Second)
		w.end()
	})
}

// BenchmarkDoneMarkers measures lock+unlock pairs beside 100,000 long locks. Their TTL is the one
// that needs checkpoints most often. The first are due after 30 s, so use -benchtime 45s or more.
func BenchmarkDoneMarkers(b *testing.B) {
	const ttl, callers, round = 11 * time.Minute, 100, 100
	markers := 100_000
	if testing.Short() {
		markers = callers
	}
	for _, exempt := range [][]time.Duration{{ttl}, nil} {
		b.Run(fmt.Sprint("checkpoints=", exempt == nil), func(b *testing.B) {
			s, err := Open(b.Context(), Options{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler), Checkpoints: engine.CheckpointOptions{ExemptTTLs: exempt}})
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			crowd(callers, 1, func(i int) {
				for j := range markers / callers {
					key := fmt.Sprint("job/", i, "/", j, "/done")
					lock(b, s, holdfast.LockRequest{UID: key, Keys: holdfast.Keys(key), Exp: ttl})
				}
			})
			for b.Loop() {
				crowd(callers, round, func(i int) {
					uid := fmt.Sprint("u", i)
					grant := lock(b, s, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: time.Minute})
					if _, err := s.Unlock(b.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}); err != nil {
						b.Error(err)
					}
				})
			}
			b.ReportMetric(float64(b.N*callers*round)/b.Elapsed().Seconds(), "pairs/s")
		})
	}
}
