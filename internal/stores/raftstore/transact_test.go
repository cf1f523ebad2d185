package raftstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/servicetest"
)

// The response to a transaction's first attempt is lost, and the retry fails its preconditions. The
// current holds then show that the first attempt succeeded.
func TestOutcomeOfTransactionWithoutAnswer(t *testing.T) {
	s, err := openStore(t.Context(), Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	l := s.asLeader()
	held := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x", "y"), Exp: time.Hour, Note: "n"}).Tokens
	moved := storeapi.Transaction{Owner: "new", Changes: []storeapi.Update{
		{Token: holdfast.Token{Key: "z"}, NewNote: "z", Exp: time.Hour},
		{UID: "a", Token: held[0], Note: "n", Release: true},
		{UID: "a", Token: held[1], Note: "n", NewNote: "m"},
	}}
	if done, err := resolveEarlierAttempt(t.Context(), l, &moved); !isUnknown(err) {
		t.Fatalf("before the transaction: %+v, %v", done, err)
	}
	first, err := s.Transact(t.Context(), moved)
	if err != nil || !first.Done {
		t.Fatalf("%+v, %v", first, err)
	}
	if again, err := s.Transact(t.Context(), moved); err != nil || again.Done {
		t.Fatalf("the transaction took effect twice: %+v, %v", again, err)
	}
	done, err := resolveEarlierAttempt(t.Context(), l, &moved)
	if err != nil || !done.Done || len(done.Tokens) != 1 || done.Tokens[0] != first.Tokens[0] {
		t.Errorf("after the transaction: %+v, %v, want %+v", done, err, first)
	}
	if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "new", Tokens: first.Tokens}); err != nil {
		t.Fatal(err)
	}
	if done, err := resolveEarlierAttempt(t.Context(), l, &moved); !isUnknown(err) {
		t.Errorf("after the new lock has ended: %+v, %v", done, err)
	}
}

// The leader applies very many changes in one step.
func TestFollowerUpdatesManyHolds(t *testing.T) {
	needs.Long(t)
	nodes := stableCluster(t, onDisk, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	keys := make([]string, holdfast.MaxKeys)
	for i := range keys {
		keys[i] = fmt.Sprintf("%03d%s", i, strings.Repeat("x", 400))
	}
	grant := lock(t, others[0], holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(keys...), Exp: time.Hour, Note: "n"})
	check := func(u storeapi.Update, want bool) {
		t.Helper()
		u.UID = "u"
		var updates []storeapi.Update
		for _, u.Token = range grant.Tokens {
			updates = append(updates, u)
		}
		if updated, err := servicetest.Update(t.Context(), others[0], updates); err != nil || updated != want {
			t.Fatalf("%+v: %v, %v", u, updated, err)
		}
	}
	check(storeapi.Update{Note: "other", Release: true}, false)
	check(storeapi.Update{Note: "n", Exp: time.Minute}, true)
	for _, key := range []string{keys[0], keys[len(keys)-1]} {
		if state, err := leader.Get(t.Context(), key); err != nil || len(state.Holders) != 1 || state.Holders[0].Exp > time.Minute {
			t.Errorf("%+v, %v: want a hold of a minute", state, err)
		}
	}
	check(storeapi.Update{Note: "n", NewNote: "new"}, true)
	check(storeapi.Update{Note: "new", Release: true}, true)
	if held, err := leader.Check(t.Context(), keys); err != nil || held {
		t.Errorf("held: %v, %v", held, err)
	}
}

// Two clients that count from 1 to 2 must not both be told that they did.
func TestReplacedNoteIsNotRepeatedWithoutANewHold(t *testing.T) {
	key := holdfast.Token{Key: "x", Version: 1}
	release, extend := storeapi.Update{UID: "a", Token: key, Release: true}, storeapi.Update{UID: "a", Token: key, Exp: time.Second}
	count, take := storeapi.Update{UID: "a", Token: key, Note: "1", NewNote: "2"}, storeapi.Update{Token: holdfast.Token{Key: "y"}, NewNote: "n", Exp: time.Second}
	for _, test := range []struct {
		changes []storeapi.Update
		want    bool
	}{
		{[]storeapi.Update{release}, true},
		{[]storeapi.Update{release, extend}, true},
		{[]storeapi.Update{count}, false},
		{[]storeapi.Update{release, count}, false},
		{[]storeapi.Update{count, take}, true},
	} {
		if got := isRetryable(test.changes); got != test.want {
			t.Errorf("%+v: %v, want %v", test.changes, got, test.want)
		}
	}
}

// A script that releases a permit and decrements its counter must not do only the former.
func TestOnlyIndependentReleasesContinueInTheBackground(t *testing.T) {
	held, free := holdfast.Token{Key: "x", Version: 1}, holdfast.Token{Key: "y"}
	release := storeapi.Update{UID: "a", Token: held, Release: true}
	for name, test := range map[string]struct {
		other storeapi.Update
		want  int
	}{
		"another release": {release, 2},
		"a mark":          {storeapi.Update{Token: free, NewNote: "n", Exp: time.Second}, 1},
		"a free key":      {storeapi.Update{Token: free}, 0},
		"a compared hold": {storeapi.Update{UID: "a", Token: held}, 0},
		"a counter":       {storeapi.Update{UID: "a", Token: held, Note: "2", NewNote: "1"}, 0},
		"a renewal":       {storeapi.Update{UID: "a", Token: held, Exp: time.Second}, 0},
	} {
		got := independentReleases(&storeapi.Transaction{Keep: true, Changes: []storeapi.Update{release, test.other}})
		if len(got) != test.want {
			t.Errorf("a release together with %s: %d releases continue, want %d", name, len(got), test.want)
		}
	}
}
