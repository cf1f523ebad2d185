package raftstore

import (
	"context"
	"slices"
	"strings"

	"holdfast"
	"holdfast/internal/locks/problems"
	"holdfast/internal/stores/raftstore/peers"
)

// NodeID returns the ID of this node in its cluster.
func (s *Store) NodeID() string { return s.members.identity.ID }

// ReportProblems sets the function that lists this node's problems for the other nodes. The function
// must not wait for another node. Until it is set, this node reports that it is starting.
func (s *Store) ReportProblems(list func(context.Context) []problems.Problem) {
	s.listProblems.Store(&list)
}

func (s *Store) ownProblems() []problems.Relayed {
	if list := s.listProblems.Load(); list != nil {
		return problems.Relay((*list)(s.ctx))
	}
	starting := problems.State{NotReady: "the server is starting"}
	return problems.Relay(starting.Problems())
}

// Health is what the members of a cluster have reported about themselves. Both lists are ordered by ID.
type Health struct {
	Disks []holdfast.Node // all members that have responded, with only ID and Problem set
	Peers []problems.Peer // all members except this node
}

// QueryHealth asks the members for their problems, concurrently. It waits for them until ctx is done,
// but for at most a second. This node must be part of a cluster.
func (s *Store) QueryHealth(ctx context.Context) Health {
	members := s.members.servers()
	var health Health
	for i, reply := range s.members.query(ctx, members, peers.Request{Op: peers.OpState, Problems: true}) {
		peer := problems.Peer{ID: string(members[i].ID)}
		if reply != nil {
			peer.Responded, peer.Problems = true, reply.Problems
			health.Disks = append(health.Disks, holdfast.Node{ID: peer.ID, Problem: reply.DiskProblem})
		}
		if peer.ID != s.NodeID() {
			health.Peers = append(health.Peers, peer)
		}
	}
	slices.SortFunc(health.Disks, func(a, b holdfast.Node) int { return strings.Compare(a.ID, b.ID) })
	slices.SortFunc(health.Peers, func(a, b problems.Peer) int { return strings.Compare(a.ID, b.ID) })
	return health
}
