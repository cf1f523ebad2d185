package serve

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/access/certs"
	"holdfast/internal/locks/problems"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/stores/raftstore"
	"holdfast/internal/stores/redisstore"
)

const (
	// storeQueryTimeout limits each question that a reader of the problems asks Redis or the other
	// nodes, so that the list stays quick while they hang.
	storeQueryTimeout = 500 * time.Millisecond

	// reuseTime is how long the other nodes' replies and the certificates' dates are reused. However
	// many clients read the problems, they then cause little traffic and file access.
	reuseTime = 2 * time.Second

	// maxReuseTime is the age above which such a result is not even used while it is being updated.
	maxReuseTime = 5 * time.Second

	// The lock table is reported as nearly full once every sample for nearlyFullAfter has found it so. A
	// short peak therefore causes no alert, even if it always coincides with a scheduled check.
	nearlyFullAfter     = time.Minute
	tableSampleInterval = 5 * time.Second
)

// health collects the state from which package problems derives the server's problems. It is safe
// for concurrent use.
type health struct {
	store      *store
	maxHolds   int
	slow       *slowStore
	rejections *rejections.Recorder
	expiries   *certExpiries
	watched    []watchedFiles

	nodes        reused[raftstore.Health]
	certificates reused[map[string]certs.Expiry]

	fullSamples atomic.Int64 // how many consecutive samples have found the lock table nearly full
}

// reused is the result of a slow query that concurrent readers share. The zero value is ready to use.
type reused[T any] struct {
	mu       sync.Mutex
	value    T
	updated  time.Time
	querying chan struct{} // nil unless a query is running, and closed when it ends
}

// get returns the value, and first updates it with query if it is older than reuseTime. While one
// reader runs the query, the others get the previous value. If they waited, they would occupy the few
// connections that a server at its connection limit keeps for renewals. They wait, briefly, only if
// nobody has read the value for a while, because an old value could hide a problem.
func (r *reused[T]) get(query func() T) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch age := time.Since(r.updated); {
	case age <= reuseTime:
	case r.querying == nil:
		r.querying = make(chan struct{})
		r.mu.Unlock()
		value := query()
		r.mu.Lock()
		close(r.querying)
		r.value, r.updated, r.querying = value, time.Now(), nil
	case age > maxReuseTime:
		ended := r.querying
		r.mu.Unlock()
		select {
		case <-ended:
		case <-time.After(2 * storeQueryTimeout): // a query of the file system has no timeout
		}
		r.mu.Lock()
	}
	return r.value
}

// shareWithPeers makes a cluster node report its problems when another node asks.
func (h *health) shareWithPeers() {
	if node := h.node(); node != nil {
		node.ReportProblems(func(ctx context.Context) []problems.Problem {
			s := h.ownState(ctx)
			return s.Problems()
		})
	}
}

// node returns the store if it is a cluster node, and otherwise nil.
func (h *health) node() *raftstore.Store {
	node, _ := h.store.cluster.(*raftstore.Store)
	return node
}

// state returns the server's current state. It omits what it cannot find out while the store is down.
func (h *health) state(ctx context.Context) problems.State {
	s := h.ownState(ctx)
	if node := h.node(); node != nil {
		members := h.nodes.get(func() raftstore.Health {
			// Other readers share the result, so the query does not use this reader's context.
			ctx, cancel := context.WithTimeout(context.Background(), storeQueryTimeout)
			defer cancel()
			return node.QueryHealth(ctx)
		})
		s.Node, s.Nodes, s.Peers = node.NodeID(), members.Disks, members.Peers
	}
	return s
}

// ownState returns the part of the state that the server knows without asking another node.
func (h *health) ownState(ctx context.Context) problems.State {
	s := problems.State{
		NotReady: whyNotReady(ctx, h.store.ready), StoreSlow: h.slow.Load(), MaxHolds: h.maxHolds,
		Rejections: h.rejections.Stats(), Lockouts: h.rejections.Lockouts(),
	}
	if s.MaxHolds > 0 && s.NotReady == "" {
		s.Count, s.StaysNearlyFull = h.count(ctx), h.fullSamples.Load() > int64(nearlyFullAfter/tableSampleInterval)
	}
	switch backend := h.store.backend.(type) {
	case *raftstore.Store:
		if h.store.cluster != nil {
			addRaft(&s, backend)
		}
	case *redisstore.Store:
		s.SharedBackend, s.RedisFull = true, backend.RedisStats().Full
	}
	h.addFiles(&s)
	return s
}

// count returns the size of the lock table, or zero if the store does not respond.
func (h *health) count(ctx context.Context) holdfast.Count {
	ctx, cancel := context.WithTimeout(ctx, storeQueryTimeout)
	defer cancel()
	count, err := h.store.Count(ctx)
	if err != nil {
		return holdfast.Count{}
	}
	return count
}

// sampleTable updates h.fullSamples until ctx is done.
func (h *health) sampleTable(ctx context.Context) {
	for range every(ctx, tableSampleInterval) {
		if problems.IsNearlyFull(h.count(ctx), h.maxHolds) {
			h.fullSamples.Add(1)
		} else {
			h.fullSamples.Store(0)
		}
	}
}

func addRaft(s *problems.State, node *raftstore.Store) {
	raft := node.RaftStats()
	s.Clustered, s.Follower, s.PeerConnectionsFail = true, !raft.Leader, raft.Refused
	for _, voter := range raft.Unreachable {
		s.Unreachable = append(s.Unreachable, voter.Node)
	}
}

func (h *health) addFiles(s *problems.State) {
	for _, files := range h.watched {
		if files.FailingFor() > files.grace {
			s.FailedReloads = append(s.FailedReloads, files.Names())
		}
		s.StaleMounts = append(s.StaleMounts, files.Stale()...)
	}
	expiries := h.certificates.get(h.expiries.read)
	for _, file := range slices.Sorted(maps.Keys(expiries)) {
		s.Certificates = append(s.Certificates, problems.Certificate{File: file, Renewal: expiries[file].Renewal, Expiry: expiries[file].At})
	}
}
