package raftstore

import (
	"sync/atomic"
	"time"

	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/peers"
)

// Connections between nodes can stay open for months. When a certificate expires or a firewall rule
// changes, Raft's connections keep working and only new ones fail. The leader can still serve
// requests, but followers soon become unable to forward them.

const (
	dialProbeInterval = 5 * time.Second // how often a follower tests a new connection to the leader
	dialRetryInterval = time.Second     // how soon the follower tries again if that connection fails

	// dialFailuresUntilNotReady is the number of consecutive failed test connections after which a
	// follower reports itself as not ready. One or two failures may only mean that the leader has
	// just exited.
	dialFailuresUntilNotReady = 3

	// dialFailureLogDelay is how long the failures must last before they are logged. Connections
	// also fail for a moment while a node restarts.
	dialFailureLogDelay = 2 * time.Second
)

// dialFailure records why new connections to other nodes fail while Raft's existing connections
// still work.
type dialFailure struct {
	reason   atomic.Pointer[string] // nil while new connections succeed
	isLogged atomic.Bool            // whether the start of the failures has been logged
}

// setDialFailure records the reason why new connections fail. An empty reason means that they
// succeed. If the failures last, it logs their start and their end. The effect argument is text for
// the log message, and describes the consequences of the failures.
func (s *Store) setDialFailure(reason, effect string) {
	before := s.dialFailure.reason.Load()
	switch {
	case reason == "" && before != nil:
		s.dialFailure.reason.Store(nil)
		wasLogged := s.dialFailure.isLogged.Swap(false)
		if wasLogged {
			s.options.Logger.Info("new connections to other nodes succeed again")
		}
	case reason != "" && before == nil:
		s.dialFailure.reason.Store(&reason)
		time.AfterFunc(dialFailureLogDelay, func() {
			if s.dialFailure.reason.Load() == &reason && s.ctx.Err() == nil {
				s.dialFailure.isLogged.Store(true)
				s.options.Logger.Error("new connections to other nodes fail, and only existing connections still work: "+effect, "reason", reason)
			}
		})
	}
}

// probeLeaderDials periodically checks that this node, as a follower, can open a new connection to
// the leader.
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
			// This node is the leader, so it has no leader to connect to. A leader learns of
			// failing connections from its requests to the voters; see recordDialFailures.
			if s.dialFailure.reason.Load() != nil {
				// An idle leader sends no such requests, and would report the failure forever.
				_ = replicatedLog{s}.Verify(s.ctx)
			}
			continue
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
			failures++
			if failures >= dialFailuresUntilNotReady {
				s.setDialFailure(peers.Explain(string(id), err), "this node cannot forward requests to the leader")
			}
		}
	}
}

// recordDialFailures updates s.dialFailure on the leader, after it has asked the other voters for
// their terms. noQuorum is true if too few of them confirmed the leader's term.
func (s *Store) recordDialFailures(noQuorum bool, others []*confirmer) {
	reason := ""
	if noQuorum {
		s.confirmations.mu.Lock()
		for _, other := range others {
			if other.err != nil && other.failedRound > other.confirmedRound {
				reason = peers.Explain(other.id, other.err)
			}
		}
		s.confirmations.mu.Unlock()
		if reason == "" {
			return // no request failed; the responses are just slow
		}
	}
	s.setDialFailure(reason, "this leader writes an entry to the log for each read and each extension, and the other nodes cannot forward requests to it")
}
