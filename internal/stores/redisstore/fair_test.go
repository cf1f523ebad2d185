package redisstore

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// When an owner loses a hold that covers its waiting request, the request begins to wait for those ahead of it. If these wait for
// a later owner, that owner may now pass over it (rule 3), although neither request asks for a key of the hold. The test has its
// own Redis: other changes might evaluate the waiter by chance.
func TestLostHoldUnblocksWaitersBehind(t *testing.T) {
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	shared := holdfast.Ask{Key: "k", Mode: holdfast.Shared}
	few := holdfast.Ask{Key: "k", Mode: holdfast.Shared, Limit: 2}
	for _, key := range []string{"y", "z"} {
		lock(t, s, "d", key, time.Minute)
	}
	held := lock(t, s, "a", "x", time.Minute)
	covers, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: []holdfast.Ask{shared}, Exp: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	for _, uid := range []string{"m", "n"} {
		startWaiting(t, s, uid, "z") // so that each waits twice
		asks(t, s, uid, shared, holdfast.Ask{Key: "x"})
	}
	asks(t, s, "b", few, holdfast.Ask{Key: "y"}, holdfast.Ask{Key: "w"}) // waits for d only
	granted := startWaiting(t, s, "a", "w")                              // a waits behind b
	unlock(t, s, "b", covers.Tokens[0])                                  // from now on, b waits for m and n, and they wait for a
	wantGrant(t, "a is granted", granted)
	unlock(t, s, "a", held)
}

// asks starts a request that has to wait, and ignores its result.
func asks(t testing.TB, s *Store, uid string, what ...holdfast.Ask) {
	t.Helper()
	go s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: what, Exp: time.Minute, Wait: time.Minute})
	last := what[len(what)-1].Key
	redistest.Eventually(t, uid+" waits", func() bool { return isQueued(t, s, uid, last) })
}
