package raftstore

import (
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// The first attempt creates a counter, but its response is lost. Another client increments the
// counter before the retry.
func TestRetriedLockKeepsAnotherClientsChange(t *testing.T) {
	s, err := Open(t.Context(), Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for key, policy := range map[string]storeapi.RetryPolicy{"retried": storeapi.RetryKeepsNote, "not retried": storeapi.NoRetry} {
		req := holdfast.LockRequest{UID: "first reader", Keys: holdfast.Keys(key), Exp: time.Hour, Note: "1"}
		first := lock(t, s, req)
		increment := storeapi.Update{UID: req.UID, Token: first.Tokens[0], Note: "1", NewNote: "2"}
		if _, err := s.Transact(t.Context(), storeapi.Transaction{Changes: []storeapi.Update{increment}}); err != nil {
			t.Fatal(err)
		}

		lost := func() (holdfast.Grant, error) { return holdfast.Grant{}, errEarlierAttempt() }
		grant, err := s.resumeLock(storeapi.WithRetryPolicy(t.Context(), policy), req, time.Now(), lost)
		switch {
		case policy == storeapi.NoRetry && !isUnknown(err):
			t.Errorf("%s: got %v, want an unknown outcome", key, err)
		case policy == storeapi.RetryKeepsNote && !slices.Equal(grant.Tokens, first.Tokens):
			t.Errorf("%s: got %v, %v, want %v", key, grant.Tokens, err, first.Tokens)
		}
		if state, err := s.Get(t.Context(), key); err != nil || state.Holders[0].Note != "2" {
			t.Errorf("%s: got %+v, %v, want the note 2", key, state, err)
		}
	}
}
