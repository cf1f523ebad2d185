package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/wire/messages"
)

// node is a node of a cluster in this process. It serves its API on a port.
type node struct {
	t testing.TB
	*Store
	options Options
	url     string
	stop    func() // stops the node and its server; may be called twice
}

// newNode returns a node that has not been started. It joins the cluster of the other nodes, if
// there are any.
func newNode(t testing.TB, id, dir string, join ...*node) *node {
	t.Helper()
	needs.Integration(t)
	n := &node{t: t, url: "http://" + freeport.Address(t)}
	n.options = Options{
		Dir: dir, Logger: slog.New(slog.DiscardHandler), Timeout: longTimeout, GracePeriod: 500 * time.Millisecond,
		Node: &Node{
			ID: id, PeerAddr: freeport.Address(t), API: n.url, ElectionTimeout: time.Second, // the machine may be busy
			Serve: serveLeading, network: &cable{}, bootstrapWaitOverride: time.Millisecond,
		},
	}
	var urls []string
	for _, other := range join {
		urls = append(urls, other.url)
	}
	if len(urls) > 0 {
		n.options.Node.Join = asking(t, urls...)
	}
	return n
}

// cable is the network of a node, which can be disconnected.
type cable struct {
	peers.TCP
	cut     atomic.Bool
	refuses atomic.Bool // new connections fail, and existing ones stay open
	silent  atomic.Bool // incoming connections stay open, but receive no responses
}

var errCut = errors.New("the cable is cut")

func (c *cable) Dial(ctx context.Context, address string) (net.Conn, error) {
	if c.cut.Load() || c.refuses.Load() {
		return nil, errCut
	}
	conn, err := c.TCP.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return cableConn{Conn: conn, cable: c}, nil
}

func (c *cable) Listen(address string) (net.Listener, error) {
	listener, err := c.TCP.Listen(address)
	return cableListener{listener, c}, err
}

// cableListener accepts connections over a cable.
type cableListener struct {
	net.Listener
	cable *cable
}

func (s cableListener) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return cableConn{Conn: conn, cable: s.cable, called: true}, nil
}

// cableConn is a connection over a cable.
type cableConn struct {
	net.Conn
	cable  *cable
	called bool // another node has opened it
}

func (c cableConn) swallows() bool { return c.called && c.cable.silent.Load() }

func (c cableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for err == nil && c.swallows() {
		n, err = c.Conn.Read(b)
	}
	if c.cable.cut.Load() {
		c.Close()
		return 0, errCut
	}
	return n, err
}

func (c cableConn) Write(b []byte) (int, error) {
	if c.swallows() {
		return len(b), nil
	}
	if c.cable.cut.Load() {
		c.Close()
		return 0, errCut
	}
	return c.Conn.Write(b)
}

func asking(t testing.TB, urls ...string) *client.Client {
	t.Helper()
	c, err := client.New(urls...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// serveLeading serves forwarded requests in the same way as holdfast serve.
func serveLeading(service LocalLeader, listener net.Listener) (stop func()) {
	return serve(api.New(service, api.Options{
		Logger: slog.New(slog.DiscardHandler), Cluster: service, Backup: service.Backup, Internal: service.InternalHandlers(),
		FailureCause: storeapi.ErrMayReconnect, RevokeLater: service.RevokeLater, Peer: service.ServePeer, Forwarded: true,
	}), listener).stop
}

type serving struct {
	server *httpserver.Server
	served chan struct{}
}

func serve(handler *api.Handler, listener net.Listener) serving {
	s := serving{api.NewServer(handler), make(chan struct{})}
	go func() {
		defer close(s.served)
		s.server.Serve(listener)
	}()
	return s
}

func (s serving) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	s.server.Shutdown(ctx)
	<-s.served
}

// start opens the node and serves its API.
func (n *node) start() *node {
	n.t.Helper()
	store, err := openStore(n.t.Context(), n.options)
	if err != nil {
		n.t.Fatal(err)
	}
	listener, err := net.Listen("tcp", n.url[len("http://"):])
	if err != nil {
		n.t.Fatal(err)
	}
	n.Store = store
	s := serve(api.New(store, api.Options{Logger: slog.New(slog.DiscardHandler), Cluster: store, Backup: store.Backup, Ready: store.Ready}), listener)
	n.stop = sync.OnceFunc(func() {
		store.Stop()
		s.stop()
		if err := store.Close(); err != nil {
			n.t.Error(err)
		}
	})
	n.t.Cleanup(n.stop)
	return n
}

// cluster returns a cluster in which all nodes are voters.
func cluster(t testing.TB, ids ...string) []*node {
	t.Helper()
	return clusterWith(t, onDisk, ids...)
}

// clusterWith is like cluster, but applies change to each node's options.
func clusterWith(t testing.TB, change func(*Options), ids ...string) []*node {
	t.Helper()
	var nodes []*node
	for _, id := range ids {
		n := newNode(t, id, t.TempDir(), nodes[:min(1, len(nodes))]...)
		change(&n.options)
		nodes = append(nodes, n.start())
	}
	awaitVoters(t, nodes...)
	return nodes
}

// stableElectionTimeout is the election timeout of a stableCluster.
const stableElectionTimeout = 20 * time.Second

// stableCluster is clusterWith for tests that expect no election. Its leader stays in office even if
// a busy machine stalls the nodes for several seconds.
func stableCluster(t testing.TB, change func(*Options), ids ...string) []*node {
	t.Helper()
	var nodes []*node
	for _, id := range ids {
		n := newNode(t, id, t.TempDir(), nodes[:min(1, len(nodes))]...)
		n.options.Node.ElectionTimeout = stableElectionTimeout
		change(&n.options)
		nodes = append(nodes, n.start())
		if len(nodes) == 1 {
			n.elect()
		}
	}
	awaitVoters(t, nodes...)
	return nodes
}

// elect makes the only node of a new cluster its leader, without waiting for the election timeout.
func (n *node) elect() {
	n.t.Helper()
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	eventually(n.t, func() bool {
		if n.raft.State() == raft.Follower {
			err := n.transport.TimeoutNow(raft.ServerID(n.options.Node.ID), n.peers.Self(), request, new(raft.TimeoutNowResponse))
			if err != nil {
				n.t.Logf("cannot start an election yet: %v", err)
			}
		}
		return n.leading.Load()
	})
}

// onDisk leaves the options as they are.
func onDisk(*Options) {}

// awaitVoters waits until every node knows the leader and sees all nodes as voters.
func awaitVoters(t testing.TB, nodes ...*node) {
	t.Helper()
	eventually(t, func() bool {
		for _, n := range nodes {
			c, err := n.Cluster(t.Context())
			if err != nil || c.Leader == "" || len(c.Nodes) != len(nodes) || n.Ready(t.Context()) != nil {
				return false
			}
			for _, other := range c.Nodes {
				if other.Role != holdfast.RoleLeader && other.Role != holdfast.RoleFollower {
					return false
				}
			}
		}
		return true
	})
}

// eventually waits for a condition.
func eventually(t testing.TB, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the condition did not become true")
		}
	}
}

// leaderOf returns the leader and the other nodes.
func leaderOf(t testing.TB, nodes []*node) (leader *node, others []*node) {
	t.Helper()
	eventually(t, func() bool {
		leader, others = nil, nil
		for _, n := range nodes {
			if n.leading.Load() {
				leader = n
			} else {
				others = append(others, n)
			}
		}
		return leader != nil
	})
	return leader, others
}

func TestThreeNodesAnswerAsOne(t *testing.T) {
	t.Parallel()
	nodes := stableCluster(t, onDisk, "a", "b", "c")
	for i, n := range nodes {
		next := nodes[(i+1)%3]
		grant := lock(t, n, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
		if held, err := next.Check(t.Context(), []string{"x"}); err != nil || !held {
			t.Fatal(held, err)
		}
		_, err := next.Lock(t.Context(), holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour})
		if holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Fatal(err)
		}
		granted := make(chan error, 1)
		go func() {
			grant, err := next.Lock(t.Context(), holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Minute})
			if err == nil {
				_, err = n.Unlock(t.Context(), holdfast.UnlockRequest{UID: "v", Tokens: grant.Tokens})
			}
			granted <- err
		}()
		eventually(t, func() bool {
			state, err := n.Get(t.Context(), "x")
			return err == nil && len(state.Waiters) == 1
		})
		if keys, err := next.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}); err != nil || len(keys) != 1 {
			t.Fatal(keys, err)
		}
		if err := <-granted; err != nil {
			t.Fatal(err)
		}
	}
}

// The node must report its new address to the others.
func TestNodeReturnsAtAnotherAddress(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, "a", "b", "c")
	_, others := leaderOf(t, nodes)
	moving := others[0]
	moving.stop()
	moving.options.Node.PeerAddr = freeport.Address(t)
	moving.options.Node.Join = nil // the node knows the others from its log
	moving.start()
	awaitVoters(t, nodes...)
	c, err := nodes[0].Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if n.ID == moving.options.Node.ID && n.Peer != moving.options.Node.PeerAddr {
			t.Fatalf("%+v", n)
		}
	}
	lock(t, moving, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
}

// An isolated leader cannot say whether a lock will be granted. A second request gets the same version.
func TestUnknownOutcomeIsReportedAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	nodes := clusterWith(t, func(o *Options) { o.Timeout = 500 * time.Millisecond }, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	leader.options.Node.network.(*cable).cut.Store(true)
	_, err := leader.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	refusal, ok := errors.AsType[*holdfast.Error](err)
	if !ok || refusal.Code != holdfast.CodeUnavailable || !refusal.OutcomeUnknown {
		t.Fatalf("the isolated leader answers %v", err)
	}
	_, err = leader.Extend(t.Context(), holdfast.ExtendRequest{UID: "u"})
	if refusal, ok := errors.AsType[*holdfast.Error](err); !ok || refusal.Code != holdfast.CodeUnavailable || refusal.OutcomeUnknown {
		t.Fatalf("without a leader, the answer is %v", err)
	}
	leader.options.Node.network.(*cable).cut.Store(false)
	awaitVoters(t, nodes...)
	var tokens []holdfast.Token
	for _, n := range []*node{leader, others[0]} {
		eventually(t, func() bool {
			grant, err := n.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
			tokens = append(tokens, grant.Tokens...)
			return err == nil
		})
	}
	if tokens[0] != tokens[1] {
		t.Fatalf("the first request got %v, and the second one %v", tokens[0], tokens[1])
	}
}

// No node has admitted it yet.
func TestNodeOutsideTheClusterKnowsNoMembers(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", t.TempDir()).start()
	a.options.Node.network.(*cable).cut.Store(true)
	b := newNode(t, "b", t.TempDir(), a).start()
	c, err := b.Cluster(t.Context())
	if err != nil || len(c.Nodes) != 0 || c.Leader != "" || b.Ready(t.Context()) == nil {
		t.Fatalf("%+v, %v", c, err)
	}
	a.options.Node.network.(*cable).cut.Store(false)
	awaitVoters(t, a, b)
}

// mute is a leader that executes a request but never responds.
type mute struct{ LocalLeader }

func (m mute) StepDown(ctx context.Context) error {
	m.LocalLeader.StepDown(ctx)
	<-ctx.Done()
	return context.Cause(ctx)
}

func TestStepDownSucceedsWhenAnotherNodeLeads(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a", t.TempDir())
	a.options.Node.Serve = func(service LocalLeader, listener net.Listener) (stop func()) {
		return serve(api.New(service, api.Options{Logger: slog.New(slog.DiscardHandler), Cluster: mute{service}, FailureCause: storeapi.ErrMayReconnect, RevokeLater: service.RevokeLater}), listener).stop
	}
	a.start()
	b := newNode(t, "b", t.TempDir(), a).start()
	c := newNode(t, "c", t.TempDir(), a).start()
	awaitVoters(t, a, b, c)
	if err := b.StepDown(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { // a may not know the new leader yet
		leader, _ := leaderOf(t, []*node{a, b, c})
		return leader != a
	})
}

// Raft does not complete a leadership transfer while its disk hangs.
func TestStepDownTimesOut(t *testing.T) {
	t.Parallel()
	d := &badDisk{stall: make(chan struct{})}
	a := newNode(t, "a", t.TempDir())
	a.options.Timeout = 500 * time.Millisecond
	a.options.openStorage = d.storage
	a.start()
	awaitVoters(t, a)
	d.stuck.Store(true)
	defer close(d.stall) // before the node is stopped
	go a.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	eventually(t, func() bool { return a.disk.Log.WriteBegan.Load() != 0 })
	if err := a.asLeader().StepDown(t.Context()); holdfast.ErrorCode(err) == "" {
		t.Fatal(err)
	}
}

// The first attempt may have had an effect. The second one certainly had none, and is the last before the node stops.
func TestUnknownOutcomeStaysUnknownWhenNodeStops(t *testing.T) {
	s := &Store{options: Options{Timeout: time.Minute}, ctx: t.Context(), route: leaderRoute{changed: make(chan struct{})}}
	s.leading.Store(true)
	attempts := 0
	_, err := callLeader(t.Context(), s, request{idempotent: true}, func(leader) (int, error) {
		if attempts++; attempts == 1 {
			return 0, errUnknown(nil, "it may have happened")
		}
		s.route.close()
		return 0, messages.NoLeader()
	})
	refusal, ok := errors.AsType[*holdfast.Error](err)
	if !ok || attempts != 2 || !refusal.OutcomeUnknown {
		t.Fatalf("after %d attempts: %#v", attempts, err)
	}
}
