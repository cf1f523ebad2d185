package raftstore

import (
	"testing"
	"time"

	"holdfast"
)

// One of three nodes is down. Without another one, only one of two nodes would run. The node that is down can be removed.
func TestNodeNeededForMajorityIsNotRemoved(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	others[1].stop()
	err := leader.RemoveNode(t.Context(), others[0].options.Node.ID)
	if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
		t.Fatalf("removing one of the two running nodes: %v", err)
	}
	lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if err := leader.RemoveNode(t.Context(), others[1].options.Node.ID); err != nil {
		t.Fatalf("removing the node that is down: %v", err)
	}
	awaitVoters(t, leader, others[0])
	if err := leader.RemoveNode(t.Context(), others[0].options.Node.ID); err != nil {
		t.Fatalf("removing one of two nodes: %v", err)
	}
	lock(t, leader, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("y"), Exp: time.Hour})
}

// Raft could not commit the removal while no quorum is reachable.
func TestNoNodeIsRemovedWithoutMajority(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	for _, other := range others {
		other.stop()
	}
	if err := leader.members.checkMajorityWithout(t.Context(), others[0].options.Node.ID); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		t.Errorf("removing one of the two nodes that are down: %v", err)
	}
}
