package serve

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/problems"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/stores/raftstore"
	"holdfast/internal/stores/redisstore"
)

const (
	// storeQueryTimeout limits each question that a reader of the problems asks Redis or the other
	// nodes, so that the list stays quick while they hang.
	storeQueryTimeout = 500 * time.Millisecond

	// nodesMaxAge is how long the other nodes' replies are reused. However many clients read the
	// problems, they then cause little traffic between the nodes.
	nodesMaxAge = 2 * time.Second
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

	mu        sync.Mutex // guards the following fields
	nodes     []holdfast.Node
	nodesRead time.Time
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

	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.nodesRead) > nodesMaxAge {
		// Other readers share the result, so the query does not use this reader's context.
		ctx, cancel := context.WithTimeout(context.Background(), storeQueryTimeout)
		defer cancel()
		if cluster, err := node.Cluster(ctx); err == nil {
			h.nodes, h.nodesRead = cluster.Nodes, time.Now()
		}
	}
	s.Nodes = h.nodes
}

func (h *health) addFiles(s *problems.State) {
	for _, files := range h.watched {
		if files.FailingFor() > files.grace {
			s.FailedReloads = append(s.FailedReloads, files.Names())
		}
		s.StaleMounts = append(s.StaleMounts, files.Stale()...)
	}
	expiries := h.expiries.read()
	for _, file := range slices.Sorted(maps.Keys(expiries)) {
		s.Certificates = append(s.Certificates, problems.Certificate{File: file, Renewal: expiries[file].Renewal, Expiry: expiries[file].At})
	}
}
