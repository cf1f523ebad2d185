package raftstore

import (
	"context"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// A withdrawal may arrive at another node than its request.
func TestAnnouncementReachesAllOtherNodes(t *testing.T) {
	t.Parallel()
	nodes := stableCluster(t, onDisk, "a", "b", "c")
	heard := make(chan string, 10)
	for _, n := range nodes {
		n.OnAnnouncement(func(_ context.Context, message []byte) bool {
			heard <- n.members.identity.ID + " " + string(message)
			return n.members.identity.ID == "c"
		})
	}
	for i, want := range []bool{true, true, false} {
		if got := nodes[i].Announce(t.Context(), []byte(`"text"`)); got != want {
			t.Errorf("node %d: %v, want %v", i, got, want)
		}
		for range 2 {
			if got := <-heard; got == nodes[i].members.identity.ID+` "text"` {
				t.Errorf("the sender got its own message %q", got)
			}
		}
	}
}

// The node that sent a grant to the client may be a follower.
func TestFollowerRevokesAnsweredGrant(t *testing.T) {
	t.Parallel()
	nodes := stableCluster(t, onDisk, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	for _, n := range []*node{leader, others[0]} {
		req := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("k"), Exp: time.Hour}
		grant := lock(t, n, req)
		if _, err := n.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Tokens: grant.Tokens, Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{true, false} { // the extension has confirmed the first grant
			left, err := n.Revoke(t.Context(), "u", grant.Tokens)
			if err != nil || (left == storeapi.StillHeld) != want || (left == storeapi.Revoked) == want {
				t.Fatalf("node %s: left behind: %v, %v", n.members.identity.ID, left, err)
			}
			if held, err := n.Check(t.Context(), []string{"k"}); err != nil || held != want {
				t.Errorf("node %s: held: %v, %v; want %v", n.members.identity.ID, held, err, want)
			}
		}
	}
}
