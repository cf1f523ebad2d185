package raftstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/stores/raftstore/raftfix"
	"holdfast/internal/wire/messages"
)

// Cluster returns the members known to this node and queries each for its state. On a single node
// it fails with CodeNotFound.
func (s *Store) Cluster(ctx context.Context) (holdfast.Cluster, error) {
	if s.peers == nil {
		return holdfast.Cluster{}, errNoCluster
	}
	_, leader := s.raft.LeaderWithID()
	c := holdfast.Cluster{
		Name: s.members.identity.Cluster, ID: s.members.identity.ID, Leader: string(leader),
		Term: s.raft.CurrentTerm(), Applied: s.raft.AppliedIndex(),
	}
	if leader == "" {
		c.Problem = s.members.errNoMajority().Message
	}
	servers := s.members.servers()
	replies := s.members.queryStates(ctx, servers)
	var furthest uint64
	for _, r := range replies {
		if r != nil {
			furthest = max(furthest, r.Applied)
		}
	}
	c.Nodes = make([]holdfast.Node, len(servers))
	for i, member := range servers {
		_, address := peers.SplitAddress(member.Address)
		node := &c.Nodes[i]
		*node = holdfast.Node{ID: string(member.ID), Peer: address, Role: holdfast.RoleAway}
		if node.ID == c.ID {
			node.Peer = s.peers.Address() // the log may contain an outdated address
		}
		if r := replies[i]; r != nil {
			node.Role, node.API, node.Lag = roleOf(member, leader), r.API, furthest-r.Applied
			node.Problem = r.DiskProblem
		}
	}
	slices.SortFunc(c.Nodes, func(a, b holdfast.Node) int { return strings.Compare(a.ID, b.ID) })
	return c, nil
}

func roleOf(member raft.Server, leader raft.ServerID) holdfast.Role {
	switch {
	case member.ID == leader:
		return holdfast.RoleLeader
	case member.Suffrage == raft.Voter:
		return holdfast.RoleFollower
	}
	return holdfast.RoleJoining
}

// StepDown asks the leader to transfer leadership to another node.
//
// The leader's response is often lost, because followers quickly disconnect from a former leader.
// StepDown therefore also succeeds if the outcome is unknown but the leader has changed.
func (s *Store) StepDown(ctx context.Context) error {
	_, before := s.raft.LeaderWithID()
	err := callLeaderOnce(ctx, s, func(l leader) error { return l.StepDown(ctx) })
	if isUnknown(err) && before != "" {
		if _, now := s.raft.LeaderWithID(); now != "" && now != before {
			return nil
		}
	}
	return err
}

// Cluster calls [Store.Cluster].
func (l LocalLeader) Cluster(ctx context.Context) (holdfast.Cluster, error) { return l.s.Cluster(ctx) }

// StepDown transfers leadership to another node. It fails if this node is not the leader.
func (l LocalLeader) StepDown(ctx context.Context) error {
	switch {
	case !l.s.leading.Load():
		return messages.NoLeader()
	case l.s.peers == nil:
		return errNoCluster
	}
	switch err := l.s.transferLeadership(ctx); {
	case err == nil:
		return nil
	case len(l.s.members.servers()) == 1:
		return holdfast.Invalid("there is no other node that could lead")
	default:
		return holdfast.Unavailable(err, "no other node could take over: %v", err)
	}
}

// handlePeerRequest serves an RPC from another node, or from this node itself.
func (s *Store) handlePeerRequest(q peers.Request) peers.Response {
	if s.dataDirLost.Load() && (q.Op == peers.OpState || q.Op == peers.OpTerm) {
		return peers.Response{Error: errDataDirLost().Message, Retry: true}
	}
	switch q.Op {
	case peers.OpState:
		r := peers.Response{
			API: s.options.Node.API, Applied: s.raft.AppliedIndex(), Last: s.raft.LastIndex(), Level: s.knownLevel(),
			DiskProblem: s.diskProblem(),
		}
		if q.Problems {
			r.Problems = s.ownProblems()
		}
		return r
	case peers.OpJoin:
		return s.members.admit(q)
	case peers.OpMember:
		return s.members.isMember(q.ID)
	case peers.OpTerm:
		if !s.members.logHasAdmission() {
			// The leader asks for this node's term to confirm that no newer leader exists. The term
			// of a node that is still joining proves nothing. The node may have seen a later term,
			// and then lost it along with its disk.
			return peers.Response{Error: raftfix.ErrNotAdmitted.Error(), Retry: true}
		}
		return peers.Response{Term: s.raft.CurrentTerm()}
	case peers.OpRevoke:
		return s.revokeInherited(q)
	case peers.OpRelease:
		if err := s.releaseUnlessRenewed(s.ctx, lateRelease{q.Unlock(), q.Note}, q.Age); err != nil {
			return peers.Response{Error: err.Error(), Retry: true}
		}
		return peers.Response{}
	}
	return peers.Response{Error: fmt.Sprintf("this node does not support the request %q; it may be running an older version", q.Op)}
}
