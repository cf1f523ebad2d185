package redisstore

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/platform/stats"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// Two servers over one Redis each count their own requests. One of them counts an expired hold. Both return the same numbers of
// holds and waiters.
func TestStats(t *testing.T) {
	redis := redistest.Start(t)
	one, other := openOver(t, redis.URL()), openOver(t, redis.URL())
	ask := func(s *Store, uid string, wait time.Duration, keys ...string) (holdfast.Grant, error) {
		return s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Hour, Wait: wait})
	}
	token := lock(t, one, "a", "x", time.Hour)
	if _, err := ask(one, "a", 0, "y", "z"); err != nil {
		t.Fatal(err)
	}
	ask(other, "b", 0, "x") // rejected
	one.Extend(t.Context(), holdfast.ExtendRequest{UID: "a"})
	one.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Tokens: []holdfast.Token{token, {Key: "z", Version: 1}}})
	ask(other, "b", 10*time.Millisecond, "y") // timed out

	granted := make(chan error, 1)
	go func() {
		_, err := ask(other, "b", time.Hour, "x")
		granted <- err
	}()
	redistest.Eventually(t, "one waits", func() bool {
		locks, err := one.Stats(t.Context())
		return err == nil && locks.Waiters == 1 && locks.Holds == 3
	})
	whileWaiting, err := other.Stats(t.Context())
	if err != nil || whileWaiting.OldestWaiter <= 0 || whileWaiting.Waiters != 1 || whileWaiting.Holds != 3 {
		t.Errorf("at the server of the waiter: got %+v, %v, want 3 holds and 1 waiter with its age", whileWaiting, err)
	}
	if locks, err := one.Stats(t.Context()); err != nil || locks.OldestWaiter != 0 {
		t.Errorf("at the other server: got %+v, %v, want no age of a waiter", locks, err)
	}
	one.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{token, {Key: "q", Version: 1}}})
	if err := <-granted; err != nil {
		t.Fatal(err)
	}
	one.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{{Key: "y", Version: 1}}}) // stale
	one.Force(t.Context(), holdfast.ForceRequest{Key: "y"})
	lock(t, one, "c", "job/done", time.Millisecond) // a finished job, which does not count as expired
	lock(t, one, "c", "short", time.Millisecond)
	lock(t, other, "c", "brief", time.Millisecond)
	ran := func() uint64 { return one.counts.Expiries.Load() + other.counts.Expiries.Load() }
	redistest.Eventually(t, "both have expired", func() bool { return ran() == 2 })

	for _, row := range []struct {
		name      string
		got, want uint64
	}{
		{"grants of one", one.counts.Grants.Load(), 4},
		{"grants of the other", other.counts.Grants.Load(), 2},
		{"extensions", one.counts.Extensions.Load(), 4},
		{"releases", one.counts.Releases.Load(), 1},
		{"releases of the other", other.counts.Releases.Load(), 0},
		{"forced", one.counts.Forced.Load(), 1},
		{"expiries", ran(), 2},
		{"waited", other.counts.Waited.Read().Count(), 1},
		{"left", other.counts.Abandoned.Read().Count(), 1},
		{"held", one.counts.Held.Read().Count(), 1},
	} {
		if row.got != row.want {
			t.Errorf("%s: %d, want %d", row.name, row.got, row.want)
		}
	}
	if held := time.Duration(one.counts.Held.Read().Sum); held <= 0 || held > time.Minute {
		t.Errorf("x was held for %v, want less than a minute", held)
	}

	lock(t, one, "d", "m", time.Hour)
	lock(t, one, "e", "n", time.Hour)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	go one.Lock(ctx, holdfast.LockRequest{UID: "d", Keys: holdfast.Keys("n"), Wait: time.Hour})
	redistest.Eventually(t, "d waits", func() bool {
		locks, _ := one.Stats(t.Context())
		return locks.Waiters == 1
	})
	_, err = one.Lock(t.Context(), holdfast.LockRequest{UID: "e", Keys: holdfast.Keys("m"), Wait: time.Hour})
	if holdfast.ErrorCode(err) != holdfast.CodeDeadlock || one.counts.Deadlocks.Load() != 1 {
		t.Errorf("got %v and %d counted deadlocks, want deadlock and 1", err, one.counts.Deadlocks.Load())
	}
	servicetest.CheckAllStatsReported(t, whileWaiting, stats.Locks{Counts: one.counts.Counts})
}

// After a move from another store, versions may be ahead of the clock. The duration of a hold is then unknown, and not counted.
func TestUnknownDurationIsNotCounted(t *testing.T) {
	c := newCounts()
	c.released(holdfast.Token{Version: uint64(time.Now().Add(time.Hour).UnixMicro())})
	if c.Releases.Load() != 1 || c.Held.Read().Count() != 0 {
		t.Errorf("%d releases, %d with a duration, want 1 and 0", c.Releases.Load(), c.Held.Read().Count())
	}
}

func TestRoundTripsAreCounted(t *testing.T) {
	redis := redistest.Start(t)
	s := openQuick(t, redis.URL())
	before := s.RedisStats()
	lock(t, s, "a", "x", time.Hour)
	after := s.RedisStats()
	if after.Answered.Count() == before.Answered.Count() || after.Failed.Count() != 0 {
		t.Errorf("%d round trips succeeded, %d failed, want some and none", after.Answered.Count()-before.Answered.Count(), after.Failed.Count())
	}
	redis.Kill()
	redistest.Eventually(t, "a failure is counted", func() bool {
		s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x")})
		return s.RedisStats().Failed.Count() > 0
	})
	if _, err := s.Stats(t.Context()); err == nil {
		t.Error("Stats succeeded without Redis")
	}
}
