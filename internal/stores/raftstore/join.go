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
	"holdfast/internal/wire/messages"
)

// A node with an empty disk may be a former member that has lost its data. Such a node has
// forgotten its votes and the entries that it acknowledged. If it took part in Raft again,
// acknowledged locks could be lost.
//
// A node with an empty disk therefore neither votes nor accepts entries until a leader has admitted
// it. The leader rejects the node if a voter with the same ID already exists; see rejectionReason.
// The node records its admission in its identity file.

const (
	// maxLagForVote is how many entries a node may be behind the leader when it is promoted to
	// voter. A voter can be elected, and must then be able to apply its backlog quickly.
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

// A newly admitted node may reuse the ID of a previous node that has been removed. The new node
// receives the log from the beginning, so the early entries may list its ID as a voter. It
// therefore neither starts elections nor votes until its log reaches the entry that admitted it.
//
// Starting an election would be unsafe, because Raft treats the last configuration in the local log
// as current. If the previous node was once the only voter, the new node would elect itself as soon
// as the leader is silent.
//
// Voting would be unsafe as well. A candidate that has missed the removal would count the vote as
// coming from the previous node. But the new node may not yet have the entries that the previous
// node acknowledged. The candidate could thus win the election without those entries.

// disabledElectionTimeout is an election timeout so long that it never expires in practice.
const disabledElectionTimeout = 1000 * time.Hour

// logHasAdmission reports whether the local log has reached the entry that admitted this node.
// Before that entry, this node's ID in the configuration may refer to a previous node with the same
// ID.
func (m *membership) logHasAdmission() bool {
	since, admitted := m.admission()
	return admitted && m.store.raft.LastIndex() >= since
}

// enableElections restores the normal election timeout once the log has reached the entry that
// admitted this node. It reports whether this node may stand for election.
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
		m.store.fail(err) // should not happen: these are the timeouts of an ordinary start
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
	// Choose where to look for the leader. While this node's elections are disabled, Raft does not
	// notice when a leader stops, so the leader that it reports may be stale. In that state, ask
	// the servers in --join if there are any. Otherwise use the leader that Raft reports.
	if leader, _ := m.store.raft.LeaderWithID(); leader != "" && (m.enableElections() || m.store.options.Node.Join == nil) {
		return []raft.ServerAddress{leader}, nil
	}
	err := error(messages.NoLeader())
	if m.store.options.Node.Join != nil {
		ctx, cancel := context.WithTimeout(m.store.ctx, peers.Timeout)
		defer cancel()
		var c holdfast.Cluster
		if c, err = m.store.options.Node.Join.Cluster(ctx); err == nil {
			err = messages.NoLeader()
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
	// No leader is known, perhaps because this node's address has changed and the leader cannot
	// reach it. The local log still lists the other members, so ask them directly. This works even
	// without --join.
	others := lists.Map(m.others(), func(member raft.Server) raft.ServerAddress { return member.Address })
	if len(others) > 0 {
		err = nil
	}
	return others, err
}

// watchMembership periodically checks that this node is still a voting member. If the node has been
// removed, watchMembership reports a fatal error through Store.Failed and returns false.
//
// It returns true if the node must join again, because it is still a member but no longer a voter.
// That can happen during a leader change: the log entry that promotes the node reaches only a
// minority, and the next leader overwrites the entry.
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
