package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/platform/logs"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/wire/messages"
)

// changeTimeout limits how long Raft may take to start a membership change.
const changeTimeout = 5 * time.Second

// errNoCluster is returned when a cluster operation is called on a single node.
var errNoCluster = &holdfast.Error{Code: holdfast.CodeNotFound, Message: "this server is not a node of a cluster"}

// membership tracks which nodes belong to the cluster, and adds and removes nodes. The package
// comment lists the files that implement it.
type membership struct {
	store *Store

	identity *disk.Identity // this node's identity; nil for a single node
	admitted atomic.Bool    // whether this node may take part in Raft; see recordAdmission
	changing chan struct{}  // mutex for membership changes; see lock
	health   peerHealth

	failedLevelCheck atomic.Pointer[levelObstacle] // the latest one; see Store.raiseLevel

	otherClusterOnce sync.Once // makes handleOtherCluster fail the store only once
}

// servers returns the members in this node's latest Raft configuration.
func (m *membership) servers() []raft.Server {
	return m.store.raft.GetConfiguration().Configuration().Servers
}

func (m *membership) others() []raft.Server {
	return slices.DeleteFunc(slices.Clone(m.servers()), func(s raft.Server) bool { return string(s.ID) == m.identity.ID })
}

// byMember holds one value per member, keyed by the member's address.
type byMember[T any] map[raft.ServerAddress]struct {
	value T
	stop  context.CancelFunc
}

// update makes the map contain exactly the given members, and returns their values in the same
// order.
//
// It calls newValue to create the value for each new member. The context that newValue receives is
// canceled when a later update drops the member, or when ctx is done. A member whose address has
// changed is dropped and added again.
func (b *byMember[T]) update(ctx context.Context, members []raft.Server, newValue func(context.Context, raft.Server) T) []T {
	left := *b
	*b = make(byMember[T], len(members))
	values := make([]T, len(members))
	for i, member := range members {
		v, known := left[member.Address]
		if !known {
			var own context.Context
			own, v.stop = context.WithCancel(ctx)
			v.value = newValue(own, member)
		}
		delete(left, member.Address)
		(*b)[member.Address], values[i] = v, v.value
	}
	for _, v := range left {
		v.stop()
	}
	return values
}

// queryStates requests the state of the given members concurrently, and returns the responses in
// the same order. The response is nil for each member that failed or did not respond within a
// second.
func (m *membership) queryStates(ctx context.Context, members []raft.Server) []*peers.Response {
	return m.query(ctx, members, peers.Request{Op: peers.OpState})
}

// query is like queryStates, but sends the given state request to the other nodes.
func (m *membership) query(ctx context.Context, members []raft.Server, request peers.Request) []*peers.Response {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	replies := make([]*peers.Response, len(members))
	var asked sync.WaitGroup
	for i, member := range members {
		if string(member.ID) == m.identity.ID {
			if own := m.store.handlePeerRequest(peers.Request{Op: peers.OpState}); own.Error == "" {
				replies[i] = &own
			}
			continue
		}
		asked.Go(func() {
			if r, err := m.store.peers.Call(ctx, member.Address, request); err == nil && r.Error == "" {
				replies[i] = &r
			}
		})
	}
	asked.Wait()
	return replies
}

func (m *membership) member(id string) (raft.Server, bool) {
	servers := m.servers()
	i := slices.IndexFunc(servers, func(m raft.Server) bool { return string(m.ID) == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// RemoveNode removes a node from the cluster. The removed node shuts down when it notices.
func (s *Store) RemoveNode(ctx context.Context, id string) error {
	return callLeaderOnce(ctx, s, func(l leader) error { return l.RemoveNode(ctx, id) })
}

// RemoveNode removes a node from the cluster. It fails if this node is not the leader. A leader
// asked to remove itself transfers leadership and returns CodeUnavailable, so that the caller
// retries at the new leader.
func (l LocalLeader) RemoveNode(ctx context.Context, id string) error {
	switch {
	case !l.s.leading.Load():
		return messages.NoLeader()
	case l.s.peers == nil:
		return errNoCluster
	}
	free := l.s.members.lock()
	if free == nil {
		return messages.NoLeader()
	}
	defer free()
	if _, in := l.s.members.member(id); !in {
		return &holdfast.Error{Code: holdfast.CodeNotFound, Message: fmt.Sprintf("id: the cluster has no node %q", id)}
	}
	if id == l.s.members.identity.ID {
		if len(l.s.members.servers()) == 1 {
			return holdfast.Invalid("id: the last node of a cluster cannot be removed")
		}
		if err := l.StepDown(ctx); err != nil {
			return err
		}
		return messages.NoLeader()
	}
	if err := l.s.members.checkMajorityWithout(ctx, id); err != nil {
		return err
	}
	return membershipError(l.s.members.change(func() raft.IndexFuture { return l.s.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout) }))
}

// checkMajorityWithout checks that removing node id would leave a quorum of reachable voters.
// Without a quorum, the removal could not commit, and the cluster could not even admit a
// replacement node. A voter with a failed disk counts as unreachable. The possible errors are:
//   - CodeUnavailable, if the cluster already lacks a quorum;
//   - CodeInvalid, if the cluster has a quorum now but would lose it through the removal.
func (m *membership) checkMajorityWithout(ctx context.Context, id string) error {
	voters := otherVoters(m.servers(), m.identity.ID)
	replies := m.queryStates(ctx, voters)
	majority := func(without string) bool {
		all, reachable := 1, 1 // both counts start at 1 to include this node
		for i, member := range voters {
			if string(member.ID) == without {
				continue
			}
			all++
			if replies[i] != nil && replies[i].DiskProblem == "" {
				reachable++
			}
		}
		return reachable > all/2
	}
	switch {
	case majority(id):
		return nil
	case !majority(""):
		return holdfast.Unavailable(nil, "too few nodes are reachable to remove one")
	}
	return holdfast.Invalid("id: without node %q too few reachable nodes would remain; repair or remove the failed nodes first", id)
}

func membershipError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return messages.NoLeader()
	}
	return errUnknown(err, "the members may not have been changed: %v", err)
}

// admit handles a join request: it adds the node as a non-voter, promotes it to voter, or updates
// its address. Only the leader can admit nodes.
func (m *membership) admit(q peers.Request) peers.Response {
	free := m.lock()
	if free == nil {
		return peers.Response{Error: "this node is not the leader", Retry: true}
	}
	defer free()
	if !disk.ValidNodeID(q.ID) {
		return peers.Response{Error: fmt.Sprintf("%q cannot be the ID of a node", q.ID)}
	}
	node := peers.Address(q.ID, q.Peer)
	known, ok := m.member(q.ID)
	if reason := m.rejectionReason(q, known, ok); reason != "" {
		return peers.Response{Error: reason}
	}
	voter := q.Voter || ok && known.Suffrage == raft.Voter && known.Address != node
	if voter || !ok || known.Address != node {
		add := m.store.raft.AddNonvoter
		if voter {
			add = m.store.raft.AddVoter
		}
		if err := m.change(func() raft.IndexFuture { return add(raft.ServerID(q.ID), node, 0, changeTimeout) }); err != nil {
			return peers.Response{Error: err.Error(), Retry: true}
		}
		logs.Audit(m.store.options.Logger, "add node", q.Sender, slog.String("node", q.ID), slog.String("peer", q.Peer), slog.Bool("voter", voter),
			slog.String("reason", "it asked to join"))
	}
	return peers.Response{Last: m.store.raft.LastIndex(), Since: m.store.raft.CommitIndex()}
}

// rejectionReason returns why the join request q must be rejected, or "" if it is acceptable. If
// the cluster already has a member with the requested ID, the caller passes that member as the
// existing argument and sets isMember.
func (m *membership) rejectionReason(q peers.Request, existing raft.Server, isMember bool) string {
	if q.Level < max(m.store.engine.Level(), m.store.minClusterLevel()) {
		return fmt.Sprintf("node %s runs an earlier version of holdfast, which cannot read the state of the cluster; start it with the version of the other nodes", q.ID)
	}
	for _, member := range m.servers() {
		if _, address := peers.SplitAddress(member.Address); address == q.Peer && string(member.ID) != q.ID && !(isMember && m.isUnreachable(member)) {
			return fmt.Sprintf("node %s has the address %s already", member.ID, q.Peer)
		}
	}
	if !isMember && q.EmptyDisk {
		return ""
	}
	if !isMember {
		return fmt.Sprintf("node %s was removed from it; to let it join again, start it with an empty data directory", q.ID)
	}
	_, address := peers.SplitAddress(existing.Address)
	if q.EmptyDisk && existing.Suffrage == raft.Voter {
		return emptyVoterMessage(q.ID, address)
	}
	if address != q.Peer && !m.isUnreachable(existing) {
		return fmt.Sprintf("there is a node %s in the cluster already, and it responds at %s", q.ID, address)
	}
	return ""
}

// isUnreachable reports whether member fails to respond at its recorded address. That includes the
// case where a different node now listens there, as after two nodes swap addresses.
func (m *membership) isUnreachable(member raft.Server) bool {
	_, err := m.store.peers.Call(m.store.ctx, member.Address, peers.Request{Op: peers.OpState})
	return err != nil
}

// isMember handles a request that asks whether node id is a member. It first confirms that this
// node is still the leader, because any other node may have an outdated list of members.
func (m *membership) isMember(id string) peers.Response {
	if err := (replicatedLog{m.store}).Verify(m.store.ctx); err != nil {
		return peers.Response{Error: "this node is not the leader", Retry: true}
	}
	free := m.lock()
	if free == nil {
		return peers.Response{Error: "this node is not the leader", Retry: true}
	}
	defer free()
	_, in := m.member(id)
	return peers.Response{Member: in}
}

// lock acquires the mutex for membership changes and returns a function that releases it. It
// returns nil if this node is not the leader.
//
// Callers that only read the membership need the mutex too. Raft's configuration already includes a
// change that is in progress, but that change may still fail.
func (m *membership) lock() (free func()) {
	select {
	case m.changing <- struct{}{}:
	case <-m.store.ctx.Done():
		return nil
	}
	free = func() { <-m.changing }
	if !m.store.leading.Load() || m.store.raft.State() != raft.Leader {
		free()
		return nil
	}
	return free
}

// The change method starts a membership change by calling the ask function, and waits for the
// result.
//
// If the change cannot be written to the log, the method reports a fatal error through
// Store.Failed. hashicorp/raft v1.7.3 would otherwise keep using the unwritten membership until the
// next restart.
func (m *membership) change(ask func() raft.IndexFuture) error {
	err := awaitFuture(m.store.ctx, ask)
	if err != nil && strings.HasPrefix(err.Error(), "unable to store logs") {
		m.store.fail(fmt.Errorf("a change of the members could not be written; restart this node: %w", err))
	}
	return err
}
