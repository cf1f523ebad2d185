package raftstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/stores/raftstore/raftfix"
	"holdfast/internal/test/raftsim"
)

// world is a cluster in virtual time. Its nodes are real stores, and only their disks and the
// network between them are simulated.
type world struct {
	t         *testing.T
	seed      uint64
	network   *raftsim.Network
	nodes     []*simNode
	size      int         // the number of nodes at the start
	spare     *simNode    // joins and leaves; nil for a single node without a cluster
	members   atomic.Bool // the members are changing
	returning atomic.Bool // a former leader returns; see returnOfLeader
	began     time.Time
	stopping  sync.WaitGroup // processes that still run, although they have ended for the others

	// These are set before the nodes start.
	mixture       *mixture
	without       patch  // the patch that is missing in all nodes
	snapshotEvery uint64 // entries
	upgrading     bool   // see beginUpgrade
	logger        *slog.Logger
	checkpoints   engine.CheckpointOptions

	stalls    atomic.Pointer[stalls]                         // of raft's goroutines; nil for none
	afterRead atomic.Pointer[func(n *simNode, index uint64)] // called when raft has read an entry of its log; nil for nothing

	mu       sync.Mutex
	problems []string
	timeline strings.Builder // of faults, and of failed calls
	counts   map[string]int
	faults   int         // the number of active faults
	calm     []span      // times without faults, and after the recovery from earlier ones
	isolated []time.Time // see isolatedSince

	applied  map[uint64]appliedEntry // by index, with the first node that has applied it
	leaderOf map[uint64]string       // by term
}

// span is a time interval.
type span struct{ from, to time.Duration }

// simNode is a simulated node. It persists across restarts.
type simNode struct {
	world   *world
	index   int
	id      string
	dir     string // for node.json only
	address string

	lock chan struct{} // held while a process starts or ends; that takes time
	disk *raftsim.Disk // changes with lock and mu held

	mu      sync.Mutex
	process *process           // nil while it is down
	opening context.CancelFunc // ends the last start, if it is in progress
	down    int                // the number of faults that keep it down

	changing bool // see setChanging
	refused  bool // see setRefused

	wallOffset atomic.Int64 // how far the node's wall clock is ahead, as a time.Duration

	isOfLevel0 bool // see Options; set while the node is down
}

// process is one run of a simNode, from start to exit.
type process struct {
	*Store
	port      *raftsim.Port
	transport *raftsim.Transport
	once      sync.Once
	over      chan struct{} // closed when its clients lose the connection
	failOpen  atomic.Bool   // opening the next snapshot fails
	stopping  chan struct{} // held while it is stopped; a mutex would stop virtual time
}

const (
	simElection = 150 * time.Millisecond
	simPatience = time.Second
	simKeep     = 5 * time.Second // longer than any fault
)

// newWorld starts a cluster with `size` nodes, or a single node. The functions in prepare change
// the world before its nodes start.
func newWorld(t *testing.T, seed uint64, size int, lone bool, prepare ...func(*world)) *world {
	nodes := size + 1
	if lone {
		nodes = 1
	}
	w := &world{
		t: t, seed: seed, size: size, began: time.Now(), calm: []span{{0, 1 << 62}}, network: raftsim.NewNetwork(seed, nodes),
		logger: slog.New(slog.DiscardHandler), counts: map[string]int{}, isolated: make([]time.Time, size), snapshotEvery: 64,
		applied: map[uint64]appliedEntry{}, leaderOf: map[uint64]string{},
	}
	var members []raft.Server
	for i := range nodes {
		n := &simNode{
			world: w, index: i, id: fmt.Sprint("n", i), dir: filepath.Join(t.TempDir(), fmt.Sprint(i)), address: fmt.Sprintf("n%d:7000", i),
			lock: make(chan struct{}, 1), disk: raftsim.NewDisk(rand.New(rand.NewPCG(seed, uint64(100+i)))),
		}
		w.nodes = append(w.nodes, n)
		members = append(members, raft.Server{ID: raft.ServerID(n.id), Address: peers.Address(n.id, n.address)})
	}
	if !lone {
		w.spare = w.nodes[size]
		w.spare.loseDisk(rand.New(rand.NewPCG(seed, uint64(100+size))), false)
	}
	for _, change := range prepare {
		change(w)
	}
	for _, n := range w.nodes[:size] {
		if !lone {
			n.bootstrap(members[:size])
		}
		n.start()
	}
	return w
}

// bootstrap makes the node a member of a new cluster.
func (n *simNode) bootstrap(members []raft.Server) {
	b, err := json.Marshal(disk.Identity{Cluster: "simulated", ID: n.id})
	if err == nil {
		err = os.MkdirAll(n.dir, 0o700)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(n.dir, "node.json"), b, 0o600)
	}
	if err == nil {
		config := raft.DefaultConfig()
		config.LocalID = raft.ServerID(n.id)
		config.Logger = raftfix.Logger(slog.New(slog.DiscardHandler))
		_, transport := raft.NewInmemTransport("")
		err = raft.BootstrapCluster(config, n.disk, n.disk, n.disk, transport, raft.Configuration{Servers: members})
	}
	if err != nil {
		n.world.t.Fatal(err)
	}
}

// start starts a process, unless a fault keeps the node down.
func (n *simNode) start() {
	n.lock <- struct{}{}
	defer func() { <-n.lock }()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	n.mu.Lock()
	idle := n.down == 0 && n.process == nil
	n.opening = cancel
	if idle && n.disk.LostPower() {
		n.disk = n.disk.AfterCrash() // the power was cut while an earlier process was starting
	}
	n.mu.Unlock()
	if !idle {
		return
	}
	n.world.assumeMajority()
	n.upgrade(rand.New(rand.NewPCG(n.world.seed, uint64(time.Since(n.world.began)))))
	l := &process{
		port:      raftsim.NewPort(n.world.network, n.index, n.address),
		transport: raftsim.NewTransport(n.world.network, n.index, peers.Address(n.id, n.address)),
		over:      make(chan struct{}),
		stopping:  make(chan struct{}, 1),
	}
	around := &simRaft{node: n, process: l, disk: n.disk, rng: rand.New(rand.NewPCG(n.world.seed, uint64(time.Since(n.world.began))))}
	options := Options{
		Dir: n.dir, Logger: n.world.logger, Timeout: simPatience, GracePeriod: simKeep, SnapshotEvery: n.world.snapshotEvery,
		openStorage: storage(n.disk), wrapRaft: around.wrap, reportLevel0: n.isOfLevel0, allowLevel0Peers: true,
		Checkpoints: n.world.checkpoints, wallOffset: func() time.Duration { return time.Duration(n.wallOffset.Load()) },
		HistoryBytes: -1, // its file is not on the simulated disk, so a crashed process would still write it
	}
	if n.world.spare != nil {
		options.Node = &Node{
			ID: n.id, PeerAddr: n.address, API: "http://" + n.address, ElectionTimeout: simElection,
			Serve: serveLeading, network: l.port, transport: l.transport,
		}
		if n.isChanging() {
			options.Node.Join = n.whomToJoin()
		}
	}
	var err error
	if l.Store, err = Open(ctx, options); err != nil {
		l.transport.Close()
		switch {
		case ctx.Err() != nil: // it has crashed in the meantime
		case n.isChanging():
			n.setRefused()
		default:
			n.world.problem("node %s does not start: %v", n.id, err)
		}
		return
	}
	n.mu.Lock()
	n.process = l
	n.mu.Unlock()
	n.world.logEvent("%s has started", n.id)
	n.world.updateIsolated()
	n.world.stopping.Go(func() {
		select {
		case err := <-l.Failed():
			n.world.count("failed")
			n.world.logEvent("%s fails: %v", n.id, err)
			if n.running() == l {
				n.crash(0)
				if n.isChanging() {
					n.setRefused()
				} else {
					n.start()
				}
			}
		case <-l.over:
		}
	})
}

// crash kills the process. Its remaining goroutines can no longer reach other nodes.
func (n *simNode) crash(heardAfter time.Duration) {
	n.mu.Lock()
	if n.opening != nil {
		n.opening()
	}
	n.mu.Unlock()
	n.lock <- struct{}{}
	defer func() { <-n.lock }()
	l := n.running()
	if l == nil {
		return
	}
	l.disconnect(heardAfter) // first: everything that the others have received is on the disk
	n.end(l)
	n.world.stopping.Go(func() {
		l.stopping <- struct{}{}
		l.Close()
	})
	n.world.updateIsolated()
}

// stop shuts a process down.
func (n *simNode) stop(l *process) {
	if l == nil {
		return
	}
	l.stopping <- struct{}{}
	l.Store.Stop()
	<-l.stopping
	n.lock <- struct{}{}
	defer func() { <-n.lock }()
	if n.running() != l {
		return
	}
	if err := l.Close(); err != nil {
		n.world.problem("node %s does not stop in good order: %v", n.id, err)
	}
	l.once.Do(func() { close(l.over) })
	n.end(l)
	n.world.updateIsolated()
}

// disconnect disconnects a process. The other nodes notice after heardAfter that their connections are broken.
func (l *process) disconnect(heardAfter time.Duration) {
	l.once.Do(func() { close(l.over) })
	l.transport.Close()
	l.port.Crash(heardAfter)
}

// end detaches the disk from the process. It returns false if the disk was already detached.
func (n *simNode) end(l *process) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l == nil || n.process != l {
		return false
	}
	n.process, n.disk = nil, n.disk.AfterCrash()
	n.world.logEvent("%s has ended", n.id)
	return true
}

// running returns the process of the node; nil if it is down.
func (n *simNode) running() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// assumeMajority allows every node to serve requests until updateIsolated is called.
func (w *world) assumeMajority() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.isolated)
}

// updateIsolated records which nodes cannot reach a quorum from now on. Such a node has two-way
// links to too few others, and to no node that has enough.
func (w *world) updateIsolated() {
	w.network.WithReachability(func(reach func(from, to int) bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.members.Load() {
			return // then the size of a majority is not known
		}
		mayLead := make([]bool, w.size)
		for i := range w.size {
			reached := 0
			for j := range w.size {
				if reach(i, j) {
					reached++
				}
			}
			mayLead[i] = reached > w.size/2
		}
		now := time.Now()
		for i := range w.size {
			served := false
			for j := range w.size {
				served = served || mayLead[j] && reach(i, j)
			}
			switch {
			case served:
				w.isolated[i] = time.Time{}
			case w.isolated[i].IsZero():
				w.isolated[i] = now
			}
		}
	})
}

// isolatedSince returns when a node lost its majority; zero if it may have one.
func (w *world) isolatedSince(node int) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if node >= w.size {
		return time.Time{} // the spare node runs only while the members change
	}
	return w.isolated[node]
}

func (w *world) problem(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.problems = append(w.problems, fmt.Sprintf(format, args...))
}

// count counts an event.
func (w *world) count(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what]++
}

// logEvent writes a line of the timeline.
func (w *world) logEvent(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(&w.timeline, "%.3f ms: %s\n", float64(time.Since(w.began))/1e6, fmt.Sprintf(format, args...))
}

// simClient is a client that knows all nodes and fails over to the next when one is down. It
// retries lock requests, which are idempotent.
type simClient struct {
	holdfast.Service // nil: calls without a method here are not used
	world            *world
	owner            int
	rng              *rand.Rand
	mu               sync.Mutex
	at               int
}

func (w *world) client(owner int) holdfast.Service {
	c := &simClient{world: w, rng: rand.New(rand.NewPCG(w.seed, uint64(10_000+owner))), owner: owner, at: owner % len(w.nodes)}
	return c
}

func (c *simClient) draw(most time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Duration(c.rng.Int64N(int64(most)))
}

// askOnce sends a call to the current node of the client.
func askOnce[T any](ctx context.Context, c *simClient, ask func(context.Context, *Store) (T, error)) (T, error) {
	var none T
	c.mu.Lock()
	node := c.world.nodes[c.at]
	c.mu.Unlock()
	time.Sleep(c.draw(raftsim.DefaultDelay))
	began := time.Now()
	l := node.running()
	if l == nil {
		c.nextNode()
		return none, holdfast.Unavailable(nil, "node %s is down", node.id)
	}
	type answer struct {
		value T
		err   error
	}
	answered := make(chan answer, 1)
	c.world.stopping.Go(func() {
		c.world.network.AwaitRunning(node.index)
		value, err := ask(ctx, l.Store)
		c.world.network.AwaitRunning(node.index)
		select {
		case <-l.over: // the process exited before it could respond
		default:
			answered <- answer{value, err}
		}
	})
	select {
	case a := <-answered:
		if since := c.world.isolatedSince(node.index); a.err == nil && !since.IsZero() && since.Add(raftsim.LongestDelay).Before(began) {
			c.world.problem("node %s has answered %v without a majority, which it lost at %v", node.id, a.value, since)
		}
		if holdfast.ErrorCode(a.err) == holdfast.CodeUnavailable {
			c.world.logEvent("%s to owner %d: %v", node.id, c.owner, a.err)
			c.nextNode()
		}
		time.Sleep(c.draw(raftsim.DefaultDelay))
		return a.value, a.err
	case <-l.over:
		c.world.logEvent("%s is lost to owner %d", node.id, c.owner)
		c.nextNode()
		err := holdfast.Unavailable(errNodeGone, "node %s has gone", node.id)
		err.OutcomeUnknown = true
		return none, err
	}
}

var errNodeGone = errors.New("the node has gone")

// nextNode makes the client use the next node.
func (c *simClient) nextNode() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = (c.at + 1) % len(c.world.nodes)
}

// Lock retries the request until it gets a response or times out.
func (c *simClient) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	end := time.Now().Add(req.Wait + simPatience)
	unknown, lost := false, false
	for {
		req := req
		req.Wait = max(0, time.Until(end)-simPatience).Truncate(time.Millisecond)
		grant, err := askOnce(ctx, c, func(ctx context.Context, s *Store) (holdfast.Grant, error) { return c.lockAt(ctx, s, req) })
		refusal, ok := err.(*holdfast.Error)
		if ok && refusal.Code != holdfast.CodeUnavailable && lost {
			// The leader may not know yet that the node has stopped.
			told := *refusal
			told.OutcomeUnknown = true
			return grant, &told
		}
		if !ok || refusal.Code != holdfast.CodeUnavailable {
			return grant, err
		}
		unknown = unknown || refusal.OutcomeUnknown
		lost = lost || errors.Is(err, errNodeGone)
		if time.Now().After(end) || ctx.Err() != nil {
			last := *refusal
			last.OutcomeUnknown = unknown
			return grant, &last
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (c *simClient) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	type released struct {
		keys     []string
		returned []holdfast.Token
	}
	answer, err := askOnce(ctx, c, func(ctx context.Context, s *Store) (answer released, err error) {
		// A stopped node still writes here, when the client reads req.Returned.
		req := req
		req.Returned = &answer.returned
		answer.keys, err = c.unlockAt(ctx, s, req)
		return answer, err
	})
	if req.Returned != nil {
		*req.Returned = answer.returned
	}
	return answer.keys, err
}

// unlockAt sends an unlock to s, either directly or as a stream would.
func (c *simClient) unlockAt(ctx context.Context, s *Store, req holdfast.UnlockRequest) ([]string, error) {
	if c.pipelines() {
		unlock, _ := s.StartUnlock(ctx, req)
		return unlock.Finish(ctx)
	}
	return s.Unlock(ctx, req)
}

// lockAt sends a lock request to s, either directly or as a stream would.
func (c *simClient) lockAt(ctx context.Context, s *Store, req holdfast.LockRequest) (holdfast.Grant, error) {
	if c.pipelines() {
		lock, _ := s.StartLock(ctx, req)
		return lock.Finish(ctx)
	}
	return s.Lock(ctx, req)
}

// pipelines randomly decides whether the next call is pipelined.
func (c *simClient) pipelines() bool { return c.draw(2) == 0 }

func (c *simClient) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	return askOnce(ctx, c, func(ctx context.Context, s *Store) (holdfast.Extension, error) { return s.Extend(ctx, req) })
}

func (c *simClient) Check(ctx context.Context, keys []string) (bool, error) {
	return askOnce(ctx, c, func(ctx context.Context, s *Store) (bool, error) { return s.Check(ctx, keys) })
}

func (c *simClient) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return askOnce(ctx, c, func(ctx context.Context, s *Store) (holdfast.Lock, error) { return s.Get(ctx, key) })
}

func (c *simClient) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	return askOnce(ctx, c, func(ctx context.Context, s *Store) (holdfast.Page, error) { return s.List(ctx, req) })
}

// storage returns a simulated disk for a store.
func storage(d *raftsim.Disk) func(disk.Options) (disk.Storage, error) {
	return func(disk.Options) (disk.Storage, error) {
		return disk.Storage{Logs: d, Stable: d, Snapshots: d, Probe: d.Probe, Close: func() error { return nil }}, nil
	}
}
