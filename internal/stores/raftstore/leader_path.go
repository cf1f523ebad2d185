package raftstore

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/peers"
)

// A follower that cannot reach the leader looks healthy to its clients, so it must tell them to use
// another node.

// These times add up to about 3 s. A renewal with the default TTL then has time to try every node.
const (
	pathCheckInterval = 100 * time.Millisecond
	pathSuspectAfter  = pingInterval + 500*time.Millisecond // since the leader last responded to a ping
	pathProbeTimeout  = 1250 * time.Millisecond
)

// watchLeaderPath stops forwarding while the leader is blocked: its messages arrive, so there is no
// election, but this node's own connections to it fail. One wrong firewall rule has this effect.
func (s *Store) watchLeaderPath() {
	for timing.Sleep(s.ctx, pathCheckInterval) {
		blocked, reason := s.findBlockedLeader()
		s.route.mu.Lock()
		s.route.blocked, s.route.blockedReason = blocked, reason
		if s.route.current != nil && s.route.current.node == blocked {
			s.route.retire() // fails the requests in flight
		}
		s.route.mu.Unlock()
	}
}

// findBlockedLeader returns the leader's address if the leader is blocked, and "" otherwise. A lost
// packet can delay a ping, so a new connection must fail as well.
func (s *Store) findBlockedLeader() (_ raft.ServerAddress, reason string) {
	node, id := s.raft.LeaderWithID()
	suspect := func() bool {
		// A leader that has stopped or stalled is silent in both directions.
		silence := s.members.health.silence(id)
		return silence > pathSuspectAfter && time.Since(s.raft.LastContact()) < silence-pathSuspectAfter
	}
	if !suspect() {
		return "", ""
	}
	ctx, cancel := context.WithTimeout(s.ctx, pathProbeTimeout)
	defer cancel()
	_, err := s.peers.Call(ctx, node, peers.Request{Op: peers.OpState})
	if err == nil || !suspect() {
		return "", ""
	}
	return node, peers.Explain(string(id), err)
}

// blockedLeaderError returns the error for a request if the current leader is blocked, or else nil.
func (s *Store) blockedLeaderError() error {
	node, _ := s.raft.LeaderWithID()
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	if node == "" || node != s.route.blocked {
		return nil
	}
	return holdfast.Unavailable(nil, "this node cannot forward requests to the leader: %s", s.route.blockedReason)
}

// errCutOff is the cause of the error that ends a forwarded event stream for lack of a leader.
var errCutOff = errors.New("this node has lost contact with the leader")

// forwardWatch opens an event stream at the remote leader l. The stream fails once this node has had
// no leader for Options.Timeout. If this node is cut off, the stream would otherwise just go quiet.
func (s *Store) forwardWatch(ctx context.Context, l leader, req holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	ctx, cancel := context.WithCancelCause(ctx)
	events, err := l.Watch(ctx, req)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	return func(yield func(holdfast.Event, error) bool) {
		defer cancel(nil)
		go s.cancelWithoutLeader(ctx, cancel)
		for e, err := range events {
			if !yield(e, err) || err != nil {
				return
			}
		}
		if context.Cause(ctx) == errCutOff {
			yield(holdfast.Event{}, holdfast.Unavailable(errCutOff, "%v", errCutOff))
		}
	}, nil
}

// cancelWithoutLeader calls cancel once this node has had no leader for Options.Timeout. It returns
// when ctx is done.
func (s *Store) cancelWithoutLeader(ctx context.Context, cancel context.CancelCauseFunc) {
	for ctx.Err() == nil {
		var timeout <-chan time.Time
		l, changed := s.currentLeader()
		if l == nil {
			timeout = time.After(s.options.Timeout)
		}
		select {
		case <-timeout:
			cancel(errCutOff)
		case <-changed:
		case <-ctx.Done():
		}
	}
}
