package raftstore

import (
	"slices"
	"sync"
	"time"
)

// leaderRoute has the clients of this node for the leader and for former leaders.
type leaderRoute struct {
	mu      sync.Mutex
	current *nodeClient   // of the last known leader
	retired []*nodeClient // of former leaders, which may still answer
	changed chan struct{} // closed when another node may lead
	closed  bool          // this node no longer forwards requests
}

// close ends all forwarding. It resets the connections to the leader, so that the leader reserves the queue positions of their
// requests.
func (r *leaderRoute) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.retire()
	for _, link := range r.retired {
		link.close()
	}
}

// retire stops using the current client. A node that has just stopped leading still answers the requests that wait there. An
// unreachable node does not, so the connections to it are closed after formerLeaderGrace.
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

// formerLeaderGrace is how long a former leader may still answer.
const formerLeaderGrace = 200 * time.Millisecond

func (r *leaderRoute) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// currentLeader returns the leader, or nil if there is none. The channel is closed when another node may lead.
func (s *Store) currentLeader() (leader, <-chan struct{}) {
	s.route.mu.Lock()
	defer s.route.mu.Unlock()
	changed := s.route.changed
	if s.leading.Load() {
		return LocalLeader{s.Service, s}, changed
	}
	node, id := s.raft.LeaderWithID()
	if node == "" || s.peers == nil || string(id) == s.members.identity.ID || s.route.closed {
		return nil, changed
	}
	if s.route.current == nil || s.route.current.node != node {
		s.route.retire()
		s.route.current = newNodeClient(s.peers, node)
	}
	return remoteLeader{s.route.current, s.options.GracePeriod}, changed
}

// updateRoute makes waiting requests look for the leader again, and retires the client of a node that no longer leads.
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
