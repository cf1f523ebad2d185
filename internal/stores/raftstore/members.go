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
)

// changeTimeout is how long raft may take to write a change of the members to the log.
const changeTimeout = 5 * time.Second

// errNoCluster is the refusal of calls that only a cluster can serve.
var errNoCluster = &holdfast.Error{Code: holdfast.CodeNotFound, Message: "this server is not a node of a cluster"}

// membership knows which nodes belong to the cluster, and adds and removes nodes:
//
//	identify.go   a node finds its cluster
//	bootstrap.go  a node creates a cluster
//	join.go       a node asks to become a member, and notices its removal
//	members.go    the leader admits and removes nodes
//	presence.go   each node checks which of the other voters answer
type membership struct {
	store *Store

	identity *disk.Identity // of this node; nil for a single node
	admitted atomic.Bool    // this node may take part in raft; see recordAdmission
	changing chan struct{}  // see lock
	health   peerHealth

	rivalOnce sync.Once // for handleOtherCluster
}

// servers returns the members that this node knows.
func (m *membership) servers() []raft.Server {
	return m.store.raft.GetConfiguration().Configuration().Servers
}

func (m *membership) others() []raft.Server {
	return slices.DeleteFunc(slices.Clone(m.servers()), func(s raft.Server) bool { return string(s.ID) == m.identity.ID })
}

// byMember has a value for each of some other members, by address.
type byMember[T any] map[raft.ServerAddress]struct {
	value T
	stop  context.CancelFunc
}

// update returns the values of these members, and calls begin for the new ones. The context of a value ends with ctx, or when its
// member is missing: it was removed, or has moved.
func (b *byMember[T]) update(ctx context.Context, members []raft.Server, begin func(context.Context, raft.Server) T) []T {
	left := *b
	*b = make(byMember[T], len(members))
	values := make([]T, len(members))
	for i, member := range members {
		v, known := left[member.Address]
		if !known {
			var own context.Context
			own, v.stop = context.WithCancel(ctx)
			v.value = begin(own, member)
		}
		delete(left, member.Address)
		(*b)[member.Address], values[i] = v, v.value
	}
	for _, v := range left {
		v.stop()
	}
	return values
}

// askStates asks members for their state, all at the same time. The reply of a member that does not answer is nil.
func (m *membership) queryStates(ctx context.Context, members []raft.Server) []*peers.Response {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	replies := make([]*peers.Response, len(members))
	request := peers.Request{Op: peers.OpState}
	var asked sync.WaitGroup
	for i, member := range members {
		if string(member.ID) == m.identity.ID {
			if own := m.store.handlePeerRequest(request); own.Error == "" {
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

// RemoveNode removes a node from the cluster. The node then stops.
func (s *Store) RemoveNode(ctx context.Context, id string) error {
	return callLeaderOnce(ctx, s, func(l leader) error { return l.RemoveNode(ctx, id) })
}

// RemoveNode removes a node, if this one leads. A leader cannot remove itself: it lets another node lead, and the caller has to
// ask the new leader.
func (l LocalLeader) RemoveNode(ctx context.Context, id string) error {
	switch {
	case !l.s.leading.Load():
		return errNoLeader()
	case l.s.peers == nil:
		return errNoCluster
	}
	free := l.s.members.lock()
	if free == nil {
		return errNoLeader()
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
		return errNoLeader()
	}
	if err := l.s.members.checkMajorityWithout(ctx, id); err != nil {
		return err
	}
	return membershipError(l.s.members.change(func() raft.IndexFuture { return l.s.raft.RemoveServer(raft.ServerID(id), 0, changeTimeout) }))
}

// checkMajorityWithout returns an error if a majority of the others would not be reachable after the removal of a node: they
// could not even admit a node again. It also returns an error if no majority answers now, since raft would write the change to
// its log and never commit it.
func (m *membership) checkMajorityWithout(ctx context.Context, id string) error {
	voters := otherVoters(m.servers(), m.identity.ID)
	replies := m.queryStates(ctx, voters)
	majority := func(without string) bool {
		all, reachable := 1, 1 // this node
		for i, member := range voters {
			if string(member.ID) == without {
				continue
			}
			all++
			if replies[i] != nil {
				reachable++
			}
		}
		return reachable > all/2
	}
	switch {
	case majority(id):
		return nil
	case !majority(""):
		return holdfast.Unavailable(nil, "too few nodes answer to remove one")
	}
	return holdfast.Invalid("id: without node %q too few would be left that answer; bring back those that are away, or remove them first", id)
}

func membershipError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return errNoLeader()
	}
	return errUnknown(err, "the members may not have been changed: %v", err)
}

// admit makes a node a member, or a voter. Only the leader can do this.
func (m *membership) admit(q peers.Request) peers.Response {
	free := m.lock()
	if free == nil {
		return peers.Response{Error: "this node does not lead", Retry: true}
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

// objection returns the reason not to admit a node; "" if there is none.
func (m *membership) rejectionReason(q peers.Request, known raft.Server, ok bool) string {
	if q.Level < max(m.store.engine.Level(), m.store.minClusterLevel()) {
		return fmt.Sprintf("node %s runs an earlier version of holdfast, which cannot read the state of the cluster; start it with the version of the other nodes", q.ID)
	}
	for _, member := range m.servers() {
		if _, address := peers.SplitAddress(member.Address); address == q.Peer && string(member.ID) != q.ID && !(ok && m.isUnreachable(member)) {
			return fmt.Sprintf("node %s has the address %s already", member.ID, q.Peer)
		}
	}
	if !ok && q.EmptyDisk {
		return ""
	}
	if !ok {
		return fmt.Sprintf("node %s was removed from it; to let it join again, start it with an empty data directory", q.ID)
	}
	_, address := peers.SplitAddress(known.Address)
	if q.EmptyDisk && known.Suffrage == raft.Voter {
		return emptyVoterMessage(q.ID, address)
	}
	if address != q.Peer && !m.isUnreachable(known) {
		return fmt.Sprintf("there is a node %s in the cluster already, and it answers at %s", q.ID, address)
	}
	return ""
}

// isUnreachable reports whether a member no longer answers at its address. Another node may answer there, if they have exchanged
// their addresses.
func (m *membership) isUnreachable(member raft.Server) bool {
	_, err := m.store.peers.Call(m.store.ctx, member.Address, peers.Request{Op: peers.OpState})
	return err != nil
}

// isMember answers the question whether a node is in the cluster. Only the leader knows.
func (m *membership) isMember(id string) peers.Response {
	if err := (replicatedLog{m.store}).Verify(m.store.ctx); err != nil {
		return peers.Response{Error: "this node does not lead", Retry: true}
	}
	free := m.lock()
	if free == nil {
		return peers.Response{Error: "this node does not lead", Retry: true}
	}
	defer free()
	_, in := m.member(id)
	return peers.Response{Member: in}
}

// lock prevents changes of the members until free is called. It waits for a change in progress, which may still fail. It returns
// nil if this node does not lead.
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

// change changes the members. In hashicorp/raft v1.7.3, a change that cannot be written still takes effect in this process, until
// the next start. So the store fails then.
func (m *membership) change(ask func() raft.IndexFuture) error {
	err := awaitFuture(m.store.ctx, ask)
	if err != nil && strings.HasPrefix(err.Error(), "unable to store logs") {
		m.store.fail(fmt.Errorf("a change of the members could not be written; start this node again: %w", err))
	}
	return err
}
