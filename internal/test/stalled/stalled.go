// Package stalled lets a test stall individual connections of a server, as the Go scheduler might.
// Later requests on other connections can then overtake the stalled ones.
package stalled

import (
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"holdfast/internal/platform/arrival"
)

// Network wraps the listener of one server.
type Network struct {
	t       testing.TB
	tracker *arrival.Tracker

	mu    sync.Mutex
	gates map[string]*gate // by the address of the stalled client
}

// gate holds back the input of one connection.
type gate struct {
	reach   sync.Once
	reached chan struct{} // closed when the first input has arrived
	opened  chan struct{} // closed when the stall ends
}

// New returns a Network whose connections are tracked by tracker. It skips the test on systems
// other than Linux, which do not support tracking.
func New(t testing.TB, tracker *arrival.Tracker) *Network {
	if runtime.GOOS != "linux" {
		t.Skip("connections are tracked only on Linux")
	}
	return &Network{t: t, tracker: tracker, gates: map[string]*gate{}}
}

// Listener returns l with connections that can be stalled.
func (n *Network) Listener(l net.Listener) net.Listener {
	tracked, err := n.tracker.Track(l)
	if err != nil {
		n.t.Error(err)
		return l
	}
	return listener{tracked, n}
}

// Stall keeps the server from reading new data from the given client connection. The stall lasts
// until the returned function is called.
func (n *Network) Stall(client net.Conn) (resume func()) {
	g := &gate{reached: make(chan struct{}), opened: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gates[client.LocalAddr().String()] = g
	resume = sync.OnceFunc(func() { close(g.opened) })
	n.t.Cleanup(resume)
	return resume
}

// AwaitInput blocks until data from the given stalled client has reached the server. A completed
// write does not imply that: even on loopback, the kernel may deliver a later write on another
// connection first.
func (n *Network) AwaitInput(client net.Conn) {
	n.t.Helper()
	select {
	case <-n.gateOf(client.LocalAddr()).reached:
	case <-time.After(time.Minute):
		n.t.Fatal("the server received nothing from the stalled client")
	}
}

// gateOf returns the gate for a client's address, or nil if that client was never stalled.
func (n *Network) gateOf(client net.Addr) *gate {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.gates[client.String()]
}

// AwaitWaiter blocks until the server holds back a request. The server does that while it has yet
// to handle data that arrived earlier on another connection.
//
// AwaitWaiter also returns if the given channel is closed. The caller closes the channel if its
// request completes without being held back.
func (n *Network) AwaitWaiter(answered <-chan struct{}) {
	n.t.Helper()
	timeout := time.After(time.Minute)
	for n.tracker.Waiting() == 0 {
		select {
		case <-answered:
			return
		case <-timeout:
			n.t.Fatal("the request was not answered, and does not wait for earlier input")
		case <-time.After(time.Millisecond):
		}
	}
}

// Cancelled returns how many times the server gave up holding back a request. The server gives up
// if the earlier data on another connection is not handled in time.
func (n *Network) Cancelled() int { return n.tracker.Cancelled() }

type listener struct {
	net.Listener
	network *Network
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return conn{c, l.network}, nil
}

type conn struct {
	net.Conn
	network *Network
}

func (c conn) NetConn() net.Conn { return c.Conn }

func (c conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if g := c.network.gateOf(c.RemoteAddr()); g != nil && n > 0 {
		g.reach.Do(func() { close(g.reached) })
		<-g.opened
	}
	return n, err
}
