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

// A node with an empty disk may be a member that has lost its disk. It no longer knows its votes, nor the entries that it
// confirmed. If it took part in raft, answered locks could be lost. So it neither votes nor accepts entries until a leader has
// admitted it. A leader admits no node while a voter with the same ID is a member; see objection. The identity on disk records
// the admission.

const (
	// maxLagForVote is the number of entries that a node may lack when it becomes a voter. A new leader applies this many in a
	// moment.
	maxLagForVote = 256

	joinInterval    = 200 * time.Millisecond // between two requests to join
	removalInterval = time.Second            // between two checks whether this node was removed
	noLeaderWarning = 5 * time.Second        // after this time, a node that joins logs that no leader has reached it
)

// admission returns the index of a log entry after which this node is a member, if it was admitted.
func (m *membership) admission() (since uint64, admitted bool) {
	if !m.admitted.Load() {
		return 0, false
	}
	return m.identity.Since, true
}

// recordAdmission lets this node take part in raft from now on. It is a member since the log entry with the index since.
func (m *membership) recordAdmission(since uint64) error {
	if m.admitted.Load() {
		return nil
	}
	m.identity.Admitted, m.identity.Since = true, since
	if err := m.writeIdentity(m.identity); err != nil {
		return err
	}
	m.admitted.Store(true)
	return nil
}

// An admitted node gets the log from its beginning. At that time, an earlier node with its ID may have been a voter, perhaps the
// only one. Raft would assume that this is still so, and elect this node alone when the leader is silent. So until the log has
// reached the entry of the admission, the election timeout is endless, and the node cannot be elected. It does not vote either: a
// candidate that does not know of the removal of the earlier node would count the vote, but the entries that the earlier node
// confirmed may still be missing here.

// endlessTimeout is longer than this node ever waits for the leader.
const disabledElectionTimeout = 1000 * time.Hour

// logHasAdmission reports whether the log has reached the entry with which this node was admitted. An earlier node with the same
// ID is then no longer a member in this log.
func (m *membership) logHasAdmission() bool {
	since, admitted := m.admission()
	return admitted && m.store.raft.LastIndex() >= since
}

// mayStand is logHasAdmission, and also lets this node stand for election once the log has reached that entry.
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
		m.store.fail(err) // these timeouts are valid at every other start
	}
	return err == nil
}

// joinCluster makes this node a voter at its current address. It tries until that succeeds, and returns false if the cluster
// refuses or the store is closed.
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
			if r, err = m.store.peers.Call(m.store.ctx, node, q); err == nil && !r.Retry {
				break
			}
		}
		if err == nil && r.Error == "" {
			err = m.recordAdmission(r.Since)
		}
		if err != nil && err.Error() != lastError && m.store.ctx.Err() == nil {
			lastError = err.Error()
			m.store.options.Logger.Warn("the cluster cannot be asked yet; trying again", "error", err)
		}
		switch {
		case err == nil && r.Error != "" && !r.Retry:
			m.store.fail(fmt.Errorf("the cluster does not take this node in: %s", r.Error))
			return false
		case err == nil && r.Error == "":
			q.Voter = m.enableElections() && m.store.raft.AppliedIndex()+maxLagForVote >= r.Last
		}
		if !timing.Sleep(m.store.ctx, joinInterval) {
			return false
		}
	}
}

// isVoter reports whether this node is a voter at its current address, according to its log.
func (m *membership) isVoter() bool {
	me, ok := m.member(m.identity.ID)
	return ok && me.Suffrage == raft.Voter && me.Address == m.store.peers.Self()
}

// joinTargets returns the address of the leader or, if that is not known, those of all other members. The error says why it can
// ask no node.
func (m *membership) joinTargets() ([]raft.ServerAddress, error) {
	// With an endless timeout, raft does not notice that a leader has stopped.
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
	// A leader does not reach a node that has moved, and a member needs no --join to find the others.
	others := lists.Map(m.others(), func(member raft.Server) raft.ServerAddress { return member.Address })
	if len(others) > 0 {
		err = nil
	}
	return others, err
}

// watchMembership checks whether this node is still a member, and stops it if not. It returns true if this node has to join
// again: the change that made it a voter was only in the logs of a minority, and was lost.
func (m *membership) watchMembership() (again bool) {
	for timing.Sleep(m.store.ctx, removalInterval) {
		if _, in := m.member(m.identity.ID); in && !m.isVoter() {
			return true
		}
		if m.wasRemoved() {
			m.identity.Removed = true
			if err := m.writeIdentity(m.identity); err != nil {
				m.store.options.Logger.Warn("the removal could not be noted", "error", err)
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

// wasRemoved reports whether this node was removed from the cluster. While a leader sends entries to it, it is a member.
// Otherwise wasRemoved asks the other members.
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
