package raftstore

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leaderRoute holds the clients through which this node forwards requests.
type leaderRoute struct {
	mu      sync.Mutex
	current *nodeClient   // client for the last known leader
	retired []*nodeClient // clients for former leaders, which may still respond
	// changed is closed when the leader may have changed. It is then replaced by a new channel.
	changed chan struct{}
	closed  bool // forwarding has been shut down
	// blocked is a leader to which this node cannot connect, or ""; see watchLeaderPath.
	blocked       raft.ServerAddress
	blockedReason string
}

// close stops all forwarding, and closes the connections to the leader with a TCP reset. A reset
// tells the leader that the clients may reconnect through another node. The leader therefore keeps
// the queue positions of their waiting lock requests.
func (r *leaderRoute) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.retire()
	for _, link := range r.retired {
		link.close()
	}
}

// retire stops using the current client for new requests, and closes it after formerLeaderGrace.
// The delay gives a node that has just stepped down time to respond to pending requests. If the
// node is unreachable instead, closing the client unblocks those requests. The caller must hold
// r.mu.
func (r *leaderRoute) retire() {
	if r.current == nil {
		return
	}
	retired := r.current
	r.current, r.retired = nil, append(r.retired, retired)
	time.AfterFunc(formerLeaderGrace, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		retired.close()
		r.retired = slices.DeleteFunc(r.retired, func(l *nodeClient) bool { return l == retired })
	})
}

// formerLeaderGrace is how long to wait for responses from a former leader.
const formerLeaderGrace = 200 * time.Millisecond

func (r *leaderRoute) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// currentLeader returns the leader, or nil if none is available. It also returns a channel that is
// closed when the leader may have changed.
func (s *Store) currentLeader() (leader, <-chan struct{}) {
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	changed := s.route.changed
	if s.leading.Load() {
		return s.asLeader(), changed
	}
	node, id := s.raft.LeaderWithID()
	if node == "" || node == s.route.blocked || s.peers == nil || string(id) == s.members.identity.ID || s.route.closed {
		return nil, changed
	}
	if s.route.current == nil || s.route.current.node != node {
		s.route.retire()
		s.route.current = newNodeClient(s.peers, node, maxForwardingDials)
	}
	return remoteLeader{s.route.current, s.options.GracePeriod}, changed
}

// updateRoute wakes the requests that are waiting for a leader change, and retires the current
// client if its node is no longer the leader.
func (s *Store) updateRoute() {
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	close(s.route.changed)
	s.route.changed = make(chan struct{})
	node, _ := s.raft.LeaderWithID()
	if s.route.current != nil && (s.leading.Load() || node != "" && node != s.route.current.node) {
		s.route.retire()
	}
}
