package serve

import (
	"context"
	"maps"
	"slices"
	"sync"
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

	nodes        reused[[]holdfast.Node]
	certificates reused[map[string]certs.Expiry]
}

// reused is the result of a slow query that concurrent readers share. The zero value is ready to use.
type reused[T any] struct {
	mu       sync.Mutex
	value    T
	updated  time.Time
	querying bool
}

// get returns the value, and first updates it with query if it is older than reuseTime. While one
// reader runs the query, the others get the previous value. If they waited, they would occupy the few
// connections that a server at its connection limit keeps for renewals.
func (r *reused[T]) get(query func() T) T {
	r.mu.Lock()
	if r.querying || time.Since(r.updated) <= reuseTime {
		defer r.mu.Unlock()
		return r.value
	}
	r.querying = true
	r.mu.Unlock()

	value := query()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.value, r.updated, r.querying = value, time.Now(), false
	return value
}

// state returns the server's current state. It omits what it cannot find out while the store is down.
func (h *health) state(ctx context.Context) problems.State {
	s := problems.State{
		NotReady: whyNotReady(ctx, h.store.ready), StoreSlow: h.slow.Load(), MaxHolds: h.maxHolds,
		Rejections: h.rejections.Stats(), Lockouts: h.rejections.Lockouts(),
	}
	if s.MaxHolds > 0 && s.NotReady == "" {
		s.Count = h.count(ctx)
	}
	switch backend := h.store.backend.(type) {
	case *raftstore.Store:
		if h.store.cluster != nil {
			h.addCluster(&s, backend)
		}
	case *redisstore.Store:
		s.RedisFull = backend.RedisStats().Full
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

func (h *health) addCluster(s *problems.State, node *raftstore.Store) {
	raft := node.RaftStats()
	s.Clustered, s.Follower, s.PeerConnectionsFail = true, !raft.Leader, raft.Refused
	for _, voter := range raft.Unreachable {
		s.Unreachable = append(s.Unreachable, voter.Node)
	}

	s.Nodes = h.nodes.get(func() []holdfast.Node {
		// Other readers share the result, so the query does not use this reader's context.
		ctx, cancel := context.WithTimeout(context.Background(), storeQueryTimeout)
		defer cancel()
		cluster, err := node.Cluster(ctx)
		if err != nil {
			return nil
		}
		return cluster.Nodes
	})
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
