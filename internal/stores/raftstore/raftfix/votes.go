package raftfix

import (
	"time"

	"github.com/hashicorp/raft"
)

// knownVoter returns the ID of any voter in this node's configuration, or candidate if there is
// none. The transport puts that ID into incoming vote requests instead of the real candidate's ID,
// so that Raft does not reject a candidate just because it is unknown.
//
// hashicorp/raft v1.7.3 votes only for candidates in its own configuration. A node that was down
// does not know the members that joined meanwhile, so a running quorum might be unable to elect a
// leader. A vote should depend only on the candidate's term and log (Ongaro's dissertation, section
// 4.1).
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

// silentLeader returns the leader's address if this follower has not heard from it for an election
// timeout, and "" otherwise. The transport uses it to let the follower vote as soon as that timeout
// has passed.
//
// A follower rejects vote requests while it has a leader, so that a reconnecting node cannot depose
// a healthy leader. It should stop rejecting them after one election timeout of silence (Ongaro's
// dissertation, section 4.2.3), but hashicorp/raft v1.7.3 checks only at random intervals and can
// take three timeouts. Raft makes an exception for a vote request that is part of a leadership
// transfer, and for a pre-vote request from the current leader. When the leader is silent, the
// transport rewrites incoming requests to fit those exceptions. Raft still compares terms and logs.
func (t *Transport) silentLeader() raft.ServerAddress {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Follower || time.Since(r.LastContact()) < r.ReloadableConfig().HeartbeatTimeout {
		return ""
	}
	leader, _ := r.LeaderWithID()
	return leader
}
