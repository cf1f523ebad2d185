// Package raftstore is the durable lock service: the lock table replicated by hashicorp/raft, with the lease clock on the leader.
// The leader answers a request when its entry is on disk on a majority of the nodes. A single node is a cluster of one, without a
// port for others.
//
// A change goes through these files:
//
//	propose.go   commands wait in a queue, and the writer combines them into entries
//	apply.go     raft applies an entry, and its commands are answered
//	forward.go   a follower forwards requests to the leader instead
//	read.go      reads, and extensions that need no entry, only confirm the leadership
//
// Package disk opens the data directory, package peers connects the nodes, and packages raftfix and walfix work around faults of
// the libraries.
package raftstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/stats"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/stores/raftstore/raftfix"
)

type Options struct {
	Dir    string       // data directory; created if it is missing
	Logger *slog.Logger // nil for slog.Default

	// Timeout is how long a change may take to reach the disks of a majority. After that, the answer is that the outcome is
	// unknown. It also limits how long a read waits for the confirmation that this node still leads. Zero means 3 s.
	Timeout time.Duration

	// GracePeriod is how long a queue position is reserved for a client that may reconnect: after a restart, a change of leader,
	// or the loss of the node to which it was connected. Zero means [storeapi.DefaultGracePeriod].
	GracePeriod time.Duration

	// SnapshotEvery is the number of entries after which a snapshot is taken. Zero means 65,536.
	SnapshotEvery uint64

	// SnapshotBytes is the total size of entries after which a snapshot is taken at the latest. So the log stays below about one
	// and a half times that size; see [disk.Log]. Zero means 512 MiB.
	SnapshotBytes int64

	// HistoryBytes limits the history of past locks. Zero means 16 MiB; a negative value disables the history.
	HistoryBytes int

	// Limits apply while this node leads.
	Limits table.Limits

	// Node makes the store a node of a cluster. Nil means a single node.
	Node *Node

	reportLevel0     bool // for tests: this node reports level 0, like versions without levels
	allowLevel0Peers bool // for tests: others may do so; see leastLevel

	restoring   bool   // the directory is being restored from a backup
	serviceName string // the name of the service in that backup; "" if it has none

	neverPause  bool                                     // for benchmarks: disables entryPause
	openStorage func(disk.Options) (disk.Storage, error) // for tests; nil for disk.OpenStorage
	wrapRaft    func(*raftDeps)                          // for tests; nil to leave them as they are
}

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.Timeout = cmp.Or(o.Timeout, 3*time.Second)
	o.GracePeriod = cmp.Or(o.GracePeriod, storeapi.DefaultGracePeriod)
	o.SnapshotEvery = cmp.Or(o.SnapshotEvery, 1<<16)
	o.SnapshotBytes = cmp.Or(o.SnapshotBytes, 512<<20)
}

func (o *Options) disk() disk.Options {
	return disk.Options{Dir: o.Dir, Logger: o.Logger, SnapshotBytes: o.SnapshotBytes, Restoring: o.restoring, OpenStorage: o.openStorage}
}

// trailing returns the number of entries that a snapshot leaves in the log, for followers that are slightly behind.
func (o *Options) trailingEntries() uint64 { return o.SnapshotEvery / 4 }

type Node struct {
	ID         string // unique in the cluster: letters, digits and ".", "_", "-", at most 64
	PeerAddr   string // host:port at which the other nodes reach this node
	PeerListen string // host:port at which this node listens for them, if different
	API        string // URL for clients, which is only shown; see [holdfast.Node]

	// Join is a client for the cluster to join. Nil means that a new node bootstraps a cluster.
	Join *client.Client

	// JoinEach has a client for each server of Join. A node that finds no leader asks them for the current addresses of the
	// members.
	JoinEach []*client.Client

	// First lets this node begin the cluster, once each server in JoinEach waits for one, too. Only one node may have it.
	First bool

	// Waits is called with true when no server of the cluster to join answers, and with false when one does. It may be nil.
	OnWaiting func(waits bool)

	// MayBegin reports whether no other server in JoinEach has First. It is called once all of them wait. Nil means that none has.
	MayBootstrap func(ctx context.Context) bool

	// ElectionTimeout is how long the leader may be silent before the nodes elect another one. Zero means 500 ms. With less, a
	// busy machine replaces leaders that are only slow.
	ElectionTimeout time.Duration

	// TLS secures the connections between nodes with certificates at both ends. It is called for each new connection, so the
	// files may change. Nil means neither encryption nor authentication.
	TLS func() *tls.Config

	// Serve serves the API of a service at a listener, for requests that other nodes forward, until the listener is closed and
	// stop has returned. When a connection breaks, its requests must end with the cause [storeapi.ErrMayReconnect]. If the other
	// node closes it properly, the client has disconnected.
	Serve func(service LocalLeader, listener net.Listener) (stop func())

	network               peers.Network   // for tests; nil for TCP
	transport             raftfix.Network // for tests; nil for one over the network
	bootstrapWaitOverride time.Duration   // for tests; zero for the usual time, see bootstrapWait
}

// Store implements [holdfast.Service] over a replicated log. Each node accepts all requests: a follower forwards them to the
// leader.
type Store struct {
	// Service is the service of this node alone. Store overrides each method that the leader has to answer: otherwise a follower
	// would refuse the request instead of forwarding it.
	*engine.Service

	options     Options
	serviceName string // see ServiceName
	engine      *engine.Engine
	raft        *raft.Raft
	disk        *disk.Disk

	clockSet engine.ClockSteps

	peers         *peers.Port        // nil for a single node
	transport     *raftfix.Transport // nil for a single node
	members       membership         // who belongs to the cluster
	route         leaderRoute
	announcer     announcer
	confirmations confirmations
	dialFailure   dialFailure

	queue     chan *proposal
	reads     chan chan<- error // calls of Verify that wait for a confirmation of the leadership
	entries   sync.Map          // the entries of this process that are not applied yet: number → *pendingEntry
	proposals sync.Pool         // of *proposal, to reuse them

	versions        versions
	failed          chan error      // see Failed
	inFlight        atomic.Int64    // commands in flight, except locks without a wait
	pendingReleases pendingReleases // commands in flight that end holds
	latches         latch.Manager   // requests that are not in the log yet, by owner and key
	leading         atomic.Bool     // this node serves as the leader: its table is up to date, and the lease clock runs
	term            atomic.Uint64   // the last term in which leading was true
	caughtUp        atomic.Bool     // see catchUp

	dataDirLost   atomic.Bool   // the data directory is; see watchDir
	dataDirLostCh chan struct{} // closed after that

	commitStalled atomic.Bool // an entry of this leader has reached no majority for too long; see raftfix.Options

	configLock sync.Mutex // held while raft's settings change

	leaderChanges atomic.Uint64    // see Stats
	entrySizes    *stats.Histogram // Stats.Commands

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	running    sync.WaitGroup
	writerDone chan struct{} // closed when writeEntries has returned

	stopOnce, closeOnce sync.Once
}

var _ holdfast.Service = (*Store)(nil)

// slowStart is how long a start may read from disk before the store logs that.
const slowStart = time.Second

// Open starts a store with the state in its directory. When it returns, a single node can serve requests. A node of a cluster may
// have no leader yet; see Ready. The error says what to do.
func Open(ctx context.Context, options Options) (*Store, error) {
	options.setDefaults()
	reading := time.AfterFunc(slowStart, func() { options.Logger.Info("reading the state from disk", "dir", options.Dir) })
	defer reading.Stop()
	d, err := disk.Open(options.disk())
	if err != nil {
		return nil, err
	}
	if options.Node != nil {
		reading.Stop() // from now on, the node may wait for others instead of reading
	}
	s := &Store{
		options:    options,
		engine:     engine.New(0),
		disk:       d,
		queue:      make(chan *proposal, queueLength),
		reads:      make(chan chan<- error, queueLength),
		entrySizes: stats.NewHistogram(stats.Sizes),
		failed:     make(chan error, 1),
		writerDone: make(chan struct{}), dataDirLostCh: make(chan struct{}),
		route:     leaderRoute{changed: make(chan struct{})},
		announcer: announcer{inFlight: make(chan struct{}, maxAnnouncementsInFlight)},
	}
	s.members = membership{store: s, changing: make(chan struct{}, 1)}
	s.clockSet.Start()
	s.engine.ReleaseInFlight = s.pendingReleases.contains
	s.engine.SetHistoryLimit(options.HistoryBytes)
	s.Service = engine.NewService(s.engine, replicatedLog{s}, options.GracePeriod)
	s.SetLimits(options.Limits)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.start(ctx); err != nil {
		s.cancel()
		d.Close()
		return nil, err
	}
	s.running.Go(s.watchLeadership)
	s.running.Go(s.writeEntries)
	s.running.Go(s.watchWrites)
	s.running.Go(s.takeDueSnapshots)
	s.running.Go(s.watchDataDir)
	s.running.Go(s.watchDiskTime)
	if s.peers != nil {
		s.serveNodes()
		return s, nil
	}
	if err := s.awaitReady(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// serveNodes starts the goroutines with which this node takes part in its cluster.
func (s *Store) serveNodes() {
	s.peers.Serve(s.ctx, s.handlePeerRequest, s.members.handleOtherCluster)
	stop := s.options.Node.Serve(LocalLeader{s.Service, s}, s.peers.API())
	s.running.Go(func() {
		<-s.ctx.Done()
		s.peers.API().Close()
		stop()
	})
	s.running.Go(s.confirmReads)
	s.running.Go(s.probeLeaderDials)
	s.running.Go(s.members.watchPeerHealth)
	s.running.Go(s.catchUp)
	s.running.Go(func() {
		s.peers.FindMoved(s.ctx, s.options.Node.JoinEach, func() bool { leader, _ := s.raft.LeaderWithID(); return leader != "" })
	})
	s.running.Go(func() {
		for s.members.joinCluster() && s.members.watchMembership() {
		}
	})
}

// Close stops the store. Waiting and later requests fail with CodeUnavailable. Everything that was answered is on disk. A second
// call does nothing.
func (s *Store) Close() error {
	var err error
	s.closeOnce.Do(func() {
		s.Stop()
		s.cancel()
		// Raft never answers entries that it has not handled before its shutdown. So wait for them, but not forever, since the
		// disk may hang.
		select {
		case <-s.writerDone:
		case <-time.After(2 * s.options.Timeout):
		}
		err = s.raft.Shutdown().Error()
		s.failEntries() // goroutines of running may wait for their answers
		if s.peers != nil {
			err = errors.Join(err, s.peers.Close())
		}
		s.running.Wait()
		s.Wait()
		s.writeHistory()
		err = errors.Join(err, s.disk.Close())
	})
	return err
}

// Stop hands over the leadership, so that the other nodes need not wait for an election, and then ends all waiting requests and
// watches. The queue positions of the requests stay reserved for the grace period.
func (s *Store) Stop() {
	s.stopOnce.Do(func() {
		if s.peers != nil && s.leading.Load() && len(s.members.servers()) > 1 {
			if err := s.transferLeadership(s.ctx); err != nil {
				s.options.Logger.Warn("no other node has taken over before this one stops", "error", err)
			}
		}
		s.route.close()
		s.Service.Stop()
	})
}

func (s *Store) ServiceName() string { return s.serviceName }

// Failed returns a channel that receives an error when the store cannot continue, and its process should end: the disk of a
// leader hangs, which would keep the other nodes from electing another one, or the cluster has removed this node.
func (s *Store) Failed() <-chan error { return s.failed }

// awaitReady waits until there is a leader. A single node has then also applied its log.
func (s *Store) awaitReady(ctx context.Context) error {
	for {
		leader, changed := s.currentLeader()
		if leader != nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("the store did not become ready: %w", context.Cause(ctx))
		}
	}
}

func errNoLeader() *holdfast.Error {
	return holdfast.Unavailable(nil, "there is no leader at the moment")
}
