package raftstore

import (
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/servicetest"
)

// withoutTransactions makes a leader respond to its followers as release 6b439c89 does while a node
// is down and the table has not reached level 2.
func withoutTransactions(o *Options) {
	o.Node.Serve = func(service LocalLeader, listener net.Listener) (stop func()) {
		internal := service.InternalHandlers()
		internal[transactPath] = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotImplemented) }
		return serve(api.New(service, api.Options{
			Logger: slog.New(slog.DiscardHandler), Cluster: service, Internal: internal, Forwarded: true,
		}), listener).stop
	}
}

func TestFollowerChangesHoldsAtLeaderWithoutTransactions(t *testing.T) {
	t.Parallel()
	leader, followers := leaderOf(t, stableCluster(t, withoutTransactions, "a", "b", "c"))
	follower := followers[0]
	token := lock(t, follower, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Minute, Note: "n"}).Tokens[0]
	update := func(u storeapi.Update, want bool) {
		t.Helper()
		u.UID, u.Token = "u", token
		if done, err := servicetest.Update(t.Context(), follower, []storeapi.Update{u}); err != nil || done != want {
			t.Fatalf("the update %+v returned %v, %v; want %v", u, done, err, want)
		}
	}

	update(storeapi.Update{Note: "n", Exp: time.Hour}, true)
	if state, err := leader.Get(t.Context(), "x"); err != nil || len(state.Holders) != 1 || state.Holders[0].Exp <= time.Minute {
		t.Errorf("after the renewal, the lock is %+v, %v; want a TTL of an hour", state, err)
	}

	take := storeapi.Update{Token: holdfast.Token{Key: "y"}, NewNote: "n", Exp: time.Hour}
	remote, _ := follower.currentLeader() // the store itself would retry until its timeout
	release := storeapi.Update{UID: "u", Token: token, Note: "n", Release: true}
	for _, changes := range [][]storeapi.Update{{take}, {release, release}} {
		_, err := remote.Transact(t.Context(), storeapi.Transaction{Owner: "v", Changes: changes})
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || isUnknown(err) {
			t.Errorf("the transaction %+v returned %v; want a rejection with a known outcome", changes, err)
		}
	}

	update(storeapi.Update{Note: "other", Release: true}, false)
	update(storeapi.Update{Note: "n", Release: true}, true)
	if held, err := leader.Check(t.Context(), []string{"x", "y"}); err != nil || held {
		t.Errorf("after the release, Check returned %v, %v; want free keys", held, err)
	}
}
