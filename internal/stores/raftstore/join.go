package raftstore

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
)

// A node with an empty disk may be a former member that lost its data, and with it its votes and
// the entries that it acknowledged. If it took part in Raft, acknowledged locks could be lost. It
// therefore neither votes nor accepts entries until a leader has admitted it, and the leader admits
// no empty node whose ID belongs to a voter (see rejectionReason). The admission is recorded in the
// node's identity file.

const (
	// maxLagForVote is how many entries a node may be behind when it is promoted to voter. The
	// backlog is small enough to apply quickly if the node is elected.
	maxLagForVote = 256

	joinInterval    = 200 * time.Millisecond // delay between join requests
	removalInterval = time.Second            // delay between checks for this node's removal
	noLeaderWarning = 5 * time.Second        // a joining node warns after this long without a leader
)

// admission reports whether this node has been admitted, and the log index from which it is a
// member.
func (m *membership) admission() (since uint64, admitted bool) {
	if !m.admitted.Load() {
		return 0, false
	}
	return m.identity.Since, true
}

// recordAdmission persists that this node is a member from the log entry at sinceIndex onward, and
// allows the node to take part in Raft.
func (m *membership) recordAdmission(sinceIndex uint64) error {
	if m.admitted.Load() {
		return nil
	}
	m.identity.Admitted, m.identity.Since = true, sinceIndex
	if err := m.writeIdentity(m.identity); err != nil {
		return err
	}
	m.admitted.Store(true)
	return nil
}

// A newly admitted node neither starts elections nor votes until its log reaches the entry that
// admitted it. The reason is that it receives the log from the beginning, and the early entries may
// list a previous node with the same ID as a voter.
//
// If it could start elections, Raft would treat such an early configuration as current. If the
// previous node was the only voter, this node would elect itself as soon as the leader is silent.
//
// If it could vote, a candidate that is unaware of the previous node's removal would count the vote
// as coming from the previous node. The candidate could then win without entries that the previous
// node acknowledged, because this node may not have them yet.

// disabledElectionTimeout is an election timeout so long that it never expires in practice.
const disabledElectionTimeout = 1000 * time.Hour

// logHasAdmission reports whether the local log has reached this node's admission entry. From that
// entry on, a previous node with the same ID is no longer in the configuration.
func (m *membership) logHasAdmission() bool {
	since, admitted := m.admission()
	return admitted && m.store.raft.LastIndex() >= since
}

// enableElections restores the normal election timeout once the log has reached the admission
// entry. It reports whether this node may stand for election.
func (m *membership) enableElections() bool {
	if !m.logHasAdmission() {
		return false
	}
	if m.store.raft.ReloadableConfig().HeartbeatTimeout != disabledElectionTimeout {
		return true
	}
	err := m.store.reconfigure(func(c *raft.ReloadableConfig) {
		c.HeartbeatTimeout = m.store.options.Node.electionTimeout()
		c.ElectionTimeout = c.HeartbeatTimeout
	})
	if err != nil {
		m.store.fail(err) // unexpected: an ordinary start uses the same timeouts
	}
	return err == nil
}

// joinCluster retries until this node is a voter at its current address. It returns false if the
// cluster rejects the node or the store is closed.
func (m *membership) joinCluster() bool {
	q := peers.Request{Op: peers.OpJoin, ID: m.identity.ID, Peer: m.store.peers.Address(), Level: m.store.knownLevel()}
	lastError := ""
	defer time.AfterFunc(noLeaderWarning, func() {
		if m.store.raft.LastContact().IsZero() {
			m.store.options.Logger.Warn("no leader has reached this node yet", "at", q.Peer)
		}
	}).Stop()
	for logged := false; ; logged = true {
		if m.enableElections() && m.isVoter() {
			if logged {
				m.store.options.Logger.Info("this node is a voter of the cluster now", "node", q.ID, "cluster", m.identity.Cluster)
			}
			return true
		}
		if !logged {
			m.store.options.Logger.Info("joining the cluster", "node", q.ID, "cluster", m.identity.Cluster)
		}
		var r peers.Response
		q.EmptyDisk = !m.admitted.Load()
		asked, err := m.joinTargets()
		for _, node := range asked {
			r, err = m.store.peers.Call(m.store.ctx, node, q)
			if err == nil && !r.Retry {
				break
			}
		}
		if err == nil && r.Error == "" {
			err = m.recordAdmission(r.Since)
		}
		if err != nil && err.Error() != lastError && m.store.ctx.Err() == nil {
			lastError = err.Error()
			m.store.options.Logger.Warn("the cluster cannot be reached yet; retrying", "error", err)
		}
		switch {
		case err == nil && r.Error != "" && !r.Retry:
			m.store.fail(fmt.Errorf("the cluster rejected this node: %s", r.Error))
			return false
		case err == nil && r.Error == "":
			q.Voter = m.enableElections() && m.store.raft.AppliedIndex()+maxLagForVote >= r.Last
		}
		if !timing.Sleep(m.store.ctx, joinInterval) {
			return false
		}
	}
}

// isVoter reports whether the local log lists this node as a voter at its current address.
func (m *membership) isVoter() bool {
	me, ok := m.member(m.identity.ID)
	return ok && me.Suffrage == raft.Voter && me.Address == m.store.peers.Self()
}

// joinTargets returns where to send a join request: the leader if it is known, and otherwise all
// other members. If there is no target, the error explains why.
func (m *membership) joinTargets() ([]raft.ServerAddress, error) {
	// Use the leader that Raft knows, unless this node's elections are still disabled. In that
	// state Raft does not notice when its leader stops, so ask the servers in --join instead, if
	// there are any.
	if leader, _ := m.store.raft.LeaderWithID(); leader != "" && (m.enableElections() || m.store.options.Node.Join == nil) {
		return []raft.ServerAddress{leader}, nil
	}
	err := error(errNoLeader())
	if m.store.options.Node.Join != nil {
		ctx, cancel := context.WithTimeout(m.store.ctx, peers.Timeout)
		defer cancel()
		var c holdfast.Cluster
		if c, err = m.store.options.Node.Join.Cluster(ctx); err == nil {
			err = errNoLeader()
		}
		for _, node := range c.Nodes {
			if node.ID == c.Leader {
				return []raft.ServerAddress{peers.Address(node.ID, node.Peer)}, nil
			}
		}
	}
	if !m.enableElections() {
		return nil, err
	}
	// This node may have changed its address, in which case the leader cannot reach it. Its log
	// still lists the other members, so it can ask them even without --join.
	others := lists.Map(m.others(), func(member raft.Server) raft.ServerAddress { return member.Address })
	if len(others) > 0 {
		err = nil
	}
	return others, err
}

// watchMembership periodically checks that this node is still a voting member. If the node has been
// removed, watchMembership reports a fatal error through Store.Failed and returns false.
//
// It returns true if the node is a member but no longer a voter, and must therefore join again.
// That happens when the log entry that promoted the node reached only a minority and was
// overwritten by a later leader.
func (m *membership) watchMembership() (again bool) {
	for timing.Sleep(m.store.ctx, removalInterval) {
		if _, in := m.member(m.identity.ID); in && !m.isVoter() {
			return true
		}
		if m.wasRemoved() {
			m.identity.Removed = true
			if err := m.writeIdentity(m.identity); err != nil {
				m.store.options.Logger.Warn("the removal could not be recorded", "error", err)
			}
			m.store.fail(errRemoved(m.identity))
			return false
		}
	}
	return false
}

func errRemoved(i *disk.Identity) error {
	return fmt.Errorf("node %s was removed from cluster %s; to let it join again, start it with an empty data directory", i.ID, i.Cluster)
}

// wasRemoved reports whether this node has been removed from the cluster. A node that hears from a
// leader is still a member. Without a leader, wasRemoved asks the other members.
func (m *membership) wasRemoved() bool {
	if leader, _ := m.store.raft.LeaderWithID(); leader != "" {
		return false
	}
	for _, other := range m.others() {
		r, err := m.store.peers.Call(m.store.ctx, other.Address, peers.Request{Op: peers.OpMember, ID: m.identity.ID})
		if err == nil && r.Error == "" && !r.Member {
			return true
		}
	}
	return false
}
