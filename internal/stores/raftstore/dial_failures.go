package raftstore

import (
	"sync/atomic"
	"time"

	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/peers"
)

// Connections between nodes can last for months. If a certificate expires, or a firewall rule changes, the connections of raft
// stay open, and only new connections fail. The leader can still serve, but a follower cannot forward requests for long.

const (
	dialProbeInterval = 5 * time.Second // the time between two attempts of a follower to open a new connection to the leader
	dialRetryInterval = time.Second     // the same after a failure

	// refusalsUntilNotReady is the number of failed attempts after which the node is not ready. Before that, the leader may just
	// have ended.
	dialFailuresUntilNotReady = 3
)

// refusedConnections has the reason why new connections to other nodes fail, although those of raft still work; nil if they
// succeed.
type dialFailure struct{ reason atomic.Pointer[string] }

// setRefused records why new connections fail, or "" if they succeed, and logs a change.
func (s *Store) setDialFailure(reason, effect string) {
	before := s.dialFailure.reason.Load()
	switch {
	case reason == "" && before != nil:
		s.dialFailure.reason.Store(nil)
		s.options.Logger.Info("new connections to other nodes succeed again")
	case reason != "" && before == nil:
		s.dialFailure.reason.Store(&reason)
		s.options.Logger.Error("new connections to other nodes fail, and only those from before go on: "+effect, "reason", reason)
	}
}

// watchConnections checks whether a follower can connect to the leader.
func (s *Store) probeLeaderDials() {
	for failures := 0; ; {
		every := dialProbeInterval
		if failures > 0 {
			every = dialRetryInterval
		}
		if !timing.Sleep(s.ctx, every) {
			return
		}
		leader, id := s.raft.LeaderWithID()
		if string(id) == s.members.identity.ID {
			failures = 0
			continue // see noteRefusals
		}
		var err error
		if leader != "" {
			_, err = s.peers.Call(s.ctx, leader, peers.Request{Op: peers.OpState})
		}
		switch follows := time.Since(s.raft.LastContact()) < s.options.Node.electionTimeout(); {
		case err == nil || !follows:
			failures = 0
			s.setDialFailure("", "")
		default:
			if failures++; failures >= dialFailuresUntilNotReady {
				s.setDialFailure(peers.Explain(string(id), err), "this node cannot forward requests to the leader")
			}
		}
	}
}

// noteRefusals records whether the nodes that did not confirm the term of this leader have refused a connection.
func (s *Store) recordDialFailures(unconfirmed bool, others []*confirmer) {
	reason := ""
	if unconfirmed {
		s.confirmations.mu.Lock()
		for _, other := range others {
			if other.err != nil && other.failedRound > other.confirmedRound {
				reason = peers.Explain(other.id, other.err)
			}
		}
		s.confirmations.mu.Unlock()
		if reason == "" {
			return // the answers are only late
		}
	}
	s.setDialFailure(reason, "this leader writes an entry to the log for each read and each extension, and the other nodes cannot forward requests to it")
}
