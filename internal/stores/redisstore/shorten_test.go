package redisstore

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// Redis stores the deadline of a hold. A shortened TTL therefore survives both a crash of the
// server that set it and a restart of Redis.
func TestShorterTimeToLiveSurvives(t *testing.T) {
	server := redistest.Start(t, "--appendonly", "yes", "--appendfsync", "always")
	first := openKillable(t, server.URL())
	token := lock(t, first, "a", "x", 24*time.Hour)
	if done, err := servicetest.Update(t.Context(), first, []storeapi.Update{{UID: "a", Token: token, Exp: time.Hour}}); err != nil || !done {
		t.Fatal(done, err)
	}
	first.kill()
	server.Kill()
	server.Start()
	second := openQuick(t, server.URL())
	state, err := second.Get(t.Context(), "x")
	if err != nil || len(state.Holders) != 1 || state.Holders[0].Version != token.Version {
		t.Fatalf("%+v, %v: want the hold", state, err)
	}
	if left := state.Holders[0].Exp; left > time.Hour+time.Minute || left < time.Hour-time.Minute {
		t.Errorf("%v are left, want an hour", left)
	}
}

// The history records the TTL that a hold had when it ended. That explains afterwards why a hold
// seems to have expired early.
func TestHistoryHasShorterTimeToLive(t *testing.T) {
	s := openOver(t, redistest.Start(t).URL())
	for _, change := range []func(*holdfast.Token) (bool, error){
		func(token *holdfast.Token) (bool, error) {
			return servicetest.Update(t.Context(), s, []storeapi.Update{{UID: "a", Token: *token, Exp: time.Minute, NewNote: "changed"}})
		},
		func(token *holdfast.Token) (bool, error) {
			changes := []storeapi.Update{{UID: "a", Token: *token, Exp: time.Minute, NewNote: "changed"}}
			transacted, err := s.Transact(t.Context(), storeapi.Transaction{Owner: "b", Changes: changes})
			return transacted.Done, err
		},
	} {
		token := lock(t, s, "a", "x", time.Hour)
		if done, err := change(&token); err != nil || !done {
			t.Fatal(done, err)
		}
		if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{token}}); err != nil {
			t.Fatal(err)
		}
		h, err := s.History(t.Context(), holdfast.HistoryRequest{Key: "x", Limit: 1}, nil)
		if err != nil || len(h.Holds) != 1 || h.Holds[0].Exp != time.Minute || h.Holds[0].Note != "changed" {
			t.Errorf("got %+v, %v; want the last time to live and note", h.Holds, err)
		}
	}
}
