package redisstore

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// The message that wakes a waiter may be lost. Its server must find the grant when it next compares its waiters with Redis.
func TestGrantIsFoundWithoutMessage(t *testing.T) {
	server := redistest.Start(t)
	s, other := bare(t, server, "here"), bare(t, server, "other") // they receive no messages
	s.options.GracePeriod, s.options.Log = time.Minute, slog.New(slog.DiscardHandler)
	due := make(chan time.Time)
	s.after = func(period time.Duration) <-chan time.Time {
		if period > 5*time.Second {
			t.Errorf("the server compares its waiters with Redis only every %v", period)
		}
		return due
	}
	ctx, stop := context.WithCancel(t.Context())
	s.background.Go(func() { s.maintain(ctx) })
	defer s.background.Wait()
	defer stop()
	held := lock(t, other, "a", "x", time.Minute)
	granted := startWaiting(t, s, "b", "x")
	unlock(t, other, "a", held)
	select {
	case due <- time.Now():
	case <-time.After(20 * time.Second):
		t.Fatal("the server does not compare its waiters with Redis")
	}
	wantGrant(t, "b is granted", granted)
}

// After a failover, the new primary may have a grant without its claim. The client has received the grant, so the server must not
// revoke it.
func TestClaimLostInFailoverIsNotRevoked(t *testing.T) {
	const copyWaiter = "call('COPY', P .. 'w:' .. ARGV[1], P .. 'kept', 'REPLACE') " // the waiter that is claimed
	keeping := checkedScripts(editing(insertBefore("claim_end", "local w = waiter(ARGV[1])", copyWaiter)))
	for name, rotations := range map[string]int{"at once": 0, "after the changes are rotated": 1} {
		t.Run(name, func(t *testing.T) {
			server := redistest.Start(t)
			s, err := open(t.Context(), shortTimeouts(server.URL()), keeping)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			awaitReady(t, s)
			held := lock(t, s, "a", "x", time.Minute)
			granted := startWaiting(t, s, "b", "x")
			s.waiters.mu.Lock()
			var position string
			for _, w := range s.waiters.byTicket {
				position = w.position
			}
			s.waiters.mu.Unlock()
			unlock(t, s, "a", held)
			wantGrant(t, "b is granted", granted)

			version := server.Do("HGET", "{holdfast}:kept", "granted")
			if !s.changes.delivered(version) {
				t.Error("the grant was not recorded")
			}
			s.changes.mu.Lock()
			for range rotations {
				s.changes.previous, s.changes.current = s.changes.current, nil
			}
			s.changes.mu.Unlock()
			server.Do("COPY", "{holdfast}:kept", "{holdfast}:w:"+position)
			server.Do("SADD", "{holdfast}:s:"+s.id, position)
			s.reconcileSoon()
			redistest.Eventually(t, "the waiter is deleted", func() bool { return server.Do("EXISTS", "{holdfast}:w:"+position) == "0" })
			if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("x")}); holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Errorf("lock of c: got %v, want locked: b holds x", err)
			}
		})
	}
}

// If the new primary does not even have the grant, the waiter is an orphan and leaves the queue.
func TestGrantLostInFailoverLeavesNoWaiter(t *testing.T) {
	server := redistest.Start(t)
	s := openQuick(t, server.URL())
	held := lock(t, s, "a", "x", time.Minute)
	granted := startWaiting(t, s, "b", "x")
	s.waiters.mu.Lock()
	var ticket string
	for ticket = range s.waiters.byTicket {
	}
	s.waiters.mu.Unlock()
	unlock(t, s, "a", held)
	wantGrant(t, "b is granted", granted)
	if _, err := s.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil {
		t.Fatal(err)
	}
	lock(t, s, "a", "x", time.Minute)
	if reply, err := runLock(s, []string{"b", "60000", "", s.id + " " + ticket + " 60000", "", "x", "x"}); err != nil || status(reply) != statusWaiting {
		t.Fatalf("lock of b: got %v, %v, want it to wait", reply, err)
	}
	lock(t, s, "a", "z", time.Minute)
	startWaiting(t, s, "c", "z") // so that the server counts as alive
	began := time.Now()
	s.reconcileSoon()
	redistest.Eventually(t, "b has left the queue", func() bool { return !isQueued(t, s, "b", "x") })
	if took := time.Since(began); took > 2*reconcilePeriod {
		t.Errorf("b waited for %v, want %v at most", took, 2*reconcilePeriod)
	}
}

// The new primary may lack a grant, and grant the request again. No client receives that second grant, so the server revokes it.
func TestGrantRepeatedAfterFailoverIsRevoked(t *testing.T) {
	server := redistest.Start(t)
	s := openQuick(t, server.URL())
	held := lock(t, s, "a", "x", time.Minute)
	granted := startWaiting(t, s, "b", "x")
	s.waiters.mu.Lock()
	var ticket string
	for ticket = range s.waiters.byTicket {
	}
	s.waiters.mu.Unlock()
	unlock(t, s, "a", held)
	wantGrant(t, "b is granted", granted)
	if _, err := s.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil {
		t.Fatal(err)
	}
	held = lock(t, s, "a", "x", time.Minute)
	if reply, err := runLock(s, []string{"b", "60000", "", s.id + " " + ticket + " 60000", "", "x", "x"}); err != nil || status(reply) != statusWaiting {
		t.Fatalf("lock of b: got %v, %v, want it to wait", reply, err)
	}
	unlock(t, s, "a", held)
	s.reconcileSoon()
	redistest.Eventually(t, "x is free", func() bool {
		isHeld, err := s.Check(t.Context(), []string{"x"})
		return err == nil && !isHeld
	})
}
