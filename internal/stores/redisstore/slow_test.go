package redisstore

import (
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// After Redis has hung, its queues may contain many requests that have already failed at the
// server. The server must keep sending heartbeats while it removes them, or its other waiters would
// lose their queue positions.
func TestServerWithManyOrphansStaysAlive(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	server := redistest.Start(t)
	s := openQuick(t, "redis://"+slowProxy(t, server.Addr(), 10*time.Millisecond, 0))
	other := openQuick(t, server.URL())
	held := lock(t, s, "a", "x", time.Minute)
	first := startWaiting(t, s, "first", "x")
	second := startWaiting(t, other, "second", "x")
	lock(t, other, "a", "y", time.Minute)
	const orphans = 400 // at 10 ms each, they take longer than GracePeriod
	for i := range orphans {
		reply, err := runLock(other, []string{fmt.Sprint("u", i), "60000", "", fmt.Sprint(s.id, " t", i, " 2000"), "", "x", "y"})
		if err != nil || status(reply) != statusWaiting {
			t.Fatalf("got %v, %v, want a queued request", reply, err)
		}
	}
	s.reconcileSoon()
	redistest.Eventually(t, "the orphans have left the queue", func() bool {
		state, err := other.Get(t.Context(), "y")
		return err == nil && len(state.Waiters) == 0
	})
	unlock(t, other, "a", held)
	select {
	case err := <-second:
		t.Fatalf("the second request was answered before the first: %v", err)
	case err := <-first:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("no request was granted after 20s")
	}
}

// The TTL in a response is reduced by the time that the reply took to arrive from Redis.
func TestExpExcludesTimeOfAnswer(t *testing.T) {
	t.Parallel()
	const late = 300 * time.Millisecond
	server := redistest.Start(t)
	s, other := openOver(t, "redis://"+slowProxy(t, server.Addr(), 0, late)), openOver(t, server.URL())
	redistest.Eventually(t, "the store is ready", func() bool { return s.Ready(t.Context()) == nil })
	req := holdfast.LockRequest{UID: "a", Exp: time.Minute}
	locks := func(wait time.Duration, keys ...string) func() (time.Duration, error) {
		return func() (time.Duration, error) {
			req := req
			req.Keys, req.Wait = holdfast.Keys(keys...), wait
			grant, err := s.Lock(t.Context(), req)
			return grant.Exp, err
		}
	}
	for _, test := range []struct {
		name string
		call func() (time.Duration, error)
	}{
		{"one key", locks(0, "x")},
		{"several keys", locks(0, "y", "z")},
		{"after a wait", func() (time.Duration, error) {
			held := lock(t, other, "b", "w", time.Minute)
			time.AfterFunc(2*late, func() { other.Unlock(t.Context(), holdfast.UnlockRequest{UID: "b", Tokens: []holdfast.Token{held}}) })
			left, err := locks(time.Minute, "w")()
			return left + late, err // the message about the grant was delayed by the same time
		}},
		{"extended", func() (time.Duration, error) {
			extension, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Minute})
			return extension.Exp, err
		}},
		{"shorter than the answer takes", func() (time.Duration, error) {
			grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("v"), Exp: late / 2})
			return time.Minute - late + grant.Exp, err
		}},
	} {
		if left, err := test.call(); err != nil || left > time.Minute-late || left < time.Minute/2 {
			t.Errorf("%s: %v left (%v), want at most a minute less %v", test.name, left, err, late)
		}
	}
}
