package raftfix

import (
	"time"

	"github.com/hashicorp/raft"
)

// knownVoter returns the ID of some voter in this node's configuration, or candidate if there is
// none. The transport substitutes it for the candidate's ID in vote requests.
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
// timeout, and "" otherwise.
//
// A follower rejects votes while it has a leader, so that a reconnecting node cannot depose a
// healthy one. That should last for the minimum election timeout (Ongaro's dissertation, section
// 4.2.3), but hashicorp/raft v1.7.3 checks only at random intervals and can take three timeouts.
// When the leader is silent, the transport therefore marks a vote request as a leadership transfer,
// and a pre-vote request as coming from the leader. Raft still compares terms and logs.
func (t *Transport) silentLeader() raft.ServerAddress {
	r := t.raft.Load()
	if r == nil || r.State() != raft.Follower || time.Since(r.LastContact()) < r.ReloadableConfig().HeartbeatTimeout {
		return ""
	}
	leader, _ := r.LeaderWithID()
	return leader
}
