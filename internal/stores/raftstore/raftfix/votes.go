package raftfix

import (
	"time"

	"github.com/hashicorp/raft"
)

// knownVoter helps this node vote for a candidate that it does not know. It returns the ID of some
// voter in this node's configuration. The transport puts that ID into an incoming vote request,
// instead of the real candidate's ID. If the configuration has no voter, knownVoter returns the
// candidate's ID unchanged.
//
// A vote should depend only on the candidate's term and log (Ongaro's dissertation, section 4.1).
// However, hashicorp/raft v1.7.3 votes only for candidates in its own configuration. A node that
// was down does not know the members that joined in the meantime, and would not vote for them. The
// cluster might then be unable to elect a leader, even though a quorum is running.
func (t *Transport) knownVoter(candidate []byte) []byte {
	if r := t.raft.Load(); r != nil {
		for _, member := range r.GetConfiguration().Configuration().Servers {
			if member.Suffrage == raft.Voter {
				return []byte(member.ID)
			}
		}
	}
	return candidate
}

// silentLeader returns the leader's address if this follower has not heard from the leader for an
// election timeout. Otherwise it returns "". The transport uses the result to speed up failover.
//
// A follower rejects vote requests while it has a leader, so that a reconnecting node cannot depose
// a healthy leader. It should start voting again after one election timeout of silence (Ongaro's
// dissertation, section 4.2.3). However, hashicorp/raft v1.7.3 checks for silence only at random
// intervals, and can take three timeouts to notice.
//
// Raft does consider two kinds of requests even while it has a leader:
//   - a vote request that is part of a leadership transfer;
//   - a pre-vote request from the current leader.
//
// When the leader is silent, the transport rewrites incoming requests to look like these two kinds.
// Raft still compares terms and logs before it votes.
func (t *Transport) silentLeader() raft.ServerAddress {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Follower || time.Since(r.LastContact()) < r.ReloadableConfig().HeartbeatTimeout {
		return ""
	}
	leader, _ := r.LeaderWithID()
	return leader
}
