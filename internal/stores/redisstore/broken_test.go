package redisstore

import (
	"errors"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// breakable returns a store without background goroutines. While broken is set, the scripts that
// include file fail.
func breakable(t *testing.T, file string) (s *Store, broken func(bool)) {
	t.Helper()
	server := redistest.Start(t)
	const failIfBroken = "if call('EXISTS', P .. 'broken') == 1 then return redis.error_reply('ERR broken') end\n"
	scripts := checkedScripts(editing(insertBefore(file, "-- "+file+" ", failIfBroken)))
	return withoutBackground(t, server, scripts, "here"), func(is bool) {
		if is {
			server.Do("SET", "{holdfast}:broken", "1")
		} else {
			server.Do("DEL", "{holdfast}:broken")
		}
	}
}

// Redis fails when a server claims a grant, and again when the request leaves the queue. The server must remove the position
// later, and requests that leave the queue in the meantime must not wait for that.
func TestPositionIsGivenUpAfterFailedClaim(t *testing.T) {
	s, broken := breakable(t, "claim")
	lock(t, s, "a", "x", time.Minute)
	reply := startWaiting(t, s, "b", "x")
	broken(true)
	s.waiters.mu.Lock()
	for _, w := range s.waiters.byTicket {
		w.wake()
	}
	s.waiters.mu.Unlock()
	if refusal, ok := errors.AsType[*holdfast.Error](<-reply); !ok || !refusal.OutcomeUnknown {
		t.Errorf("got %v, want an unknown outcome", refusal)
	}
	if n := len(s.waiters.leaving); n > 0 {
		t.Errorf("%d requests still count as leaving", n)
	}
	broken(false)
	s.waiters.reconcile(t.Context())
	if isQueued(t, s, "b", "x") {
		t.Error("b still waits")
	}
}

// A client has disconnected, and Redis fails when its grant is revoked.
func TestFailedRevocationIsRepeated(t *testing.T) {
	t.Parallel()
	s, broken := breakable(t, "revoke")
	token := lock(t, s, "a", "x", time.Minute)
	broken(true)
	if _, err := s.Revoke(t.Context(), "a", []holdfast.Token{token}); err == nil {
		t.Error("the revocation has succeeded")
	}
	broken(false)
	redistest.Eventually(t, "x is free", func() bool {
		held, err := s.Check(t.Context(), []string{"x"})
		return err == nil && !held
	})
}
