package client_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/memnet"
)

// network is an in-process network, which lets clients and servers run in virtual time. It can drop
// and delay writes.
type network struct {
	mu        sync.Mutex
	listeners map[string]*memnet.Listener
	cut       bool
	held      chan struct{} // if not nil, clients' writes block until it is closed
	delay     time.Duration // added to each response
	latency   time.Duration // see setLatency
	resumeAt  time.Time     // no response arrives before this time
	severed   int           // connections up to this number drop all writes
	lost      int           // connections up to this number also hide a close
	still     string        // the address of a stalled server
	count     int           // number of connections opened
	closed    int           // number of connections closed by their clients
}

// connections returns the number of connections so far.
func (n *network) connections() int { n.mu.Lock(); defer n.mu.Unlock(); return n.count }

// open returns the number of connections that no client has closed.
func (n *network) open() int { n.mu.Lock(); defer n.mu.Unlock(); return n.count - n.closed }

func newNetwork() *network { return &network{listeners: map[string]*memnet.Listener{}} }

// serve starts a server with this name.
func (n *network) serve(t *testing.T, host string, service storeapi.Store) {
	t.Helper()
	l := memnet.Listen(host)
	n.mu.Lock()
	n.listeners[host+":80"] = l
	n.mu.Unlock()
	serveOn(t, l, service)
}

// client returns a client of servers in the network.
func (n *network) client(t *testing.T, hosts ...string) *client.Client {
	t.Helper()
	return connectWith(t, client.Options{Transport: n.transport(t)}, hosts...)
}

// transport returns a transport that dials servers in the network.
func (n *network) transport(t *testing.T) *http.Transport {
	transport := &http.Transport{DialContext: n.dial}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func (n *network) dial(ctx context.Context, _, address string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[address]
	n.mu.Unlock()
	if l == nil {
		return nil, memnet.ErrRefused
	}
	atClient, atServer := memnet.Pipe()
	n.mu.Lock()
	n.count++
	count := n.count
	n.mu.Unlock()
	if err := l.Deliver(ctx, &wire{Conn: atServer, network: n, server: address, count: count, answers: true}); err != nil {
		return nil, err
	}
	return &wire{Conn: atClient, network: n, server: address, count: count}, nil
}

// setCut sets whether the network silently drops all writes.
func (n *network) setCut(cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut = cut
}

// sever makes the existing connections silently drop all writes. New connections still work.
func (n *network) sever() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.severed = n.count
}

// lose is like sever, but neither side notices when the other closes the connection.
func (n *network) lose() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.severed, n.lost = n.count, n.count
}

// standStill stalls a server like a paused virtual machine: it accepts connections but never
// responds.
func (n *network) standStill(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.still = host + ":80"
}

// hold blocks the writes of clients until release is called.
func (n *network) hold() (release func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	held := make(chan struct{})
	n.held = held
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.held = nil
		close(held)
	}
}

// waitHeld blocks until the current hold, if any, is released.
func (n *network) waitHeld() {
	n.mu.Lock()
	held := n.held
	n.mu.Unlock()
	if held != nil {
		<-held
	}
}

// slow delays every response.
func (n *network) slow(delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = delay
}

// setLatency delays every response like a long link. Unlike with slow, a pong that is in transit
// does not delay the next response.
func (n *network) setLatency(latency time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency = latency
}

// delayResponsesFor holds back all responses until d has passed.
func (n *network) delayResponsesFor(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resumeAt = time.Now().Add(d)
}

func (n *network) answersTake() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(n.delay, time.Until(n.resumeAt))
}

// wire is one end of a connection.
type wire struct {
	*memnet.Conn
	network *network
	server  string
	count   int  // the connection's sequence number in the network
	answers bool // the server writes to this end
	closed  bool // network.mu guards it

	arrived chan struct{} // closed when the last write with latency has arrived; network.mu guards it

	deadline atomic.Pointer[time.Time] // for writing
}

func (w *wire) isCut() bool {
	w.network.mu.Lock()
	defer w.network.mu.Unlock()
	return w.network.cut || w.count <= w.network.severed || w.server == w.network.still
}

func (w *wire) Write(p []byte) (int, error) {
	if by := w.deadline.Load(); by != nil && !by.IsZero() && time.Until(*by) <= 0 {
		return 0, os.ErrDeadlineExceeded
	}
	if w.answers && w.writeWithLatency(p) {
		return len(p), nil
	}
	if w.answers {
		time.Sleep(w.network.answersTake())
	} else {
		w.network.waitHeld()
	}
	if w.isCut() {
		return len(p), nil
	}
	return w.Conn.Write(p)
}

// writeWithLatency delivers p in the background, in order. It returns false if the connection has
// never had any latency.
func (w *wire) writeWithLatency(p []byte) bool {
	w.network.mu.Lock()
	defer w.network.mu.Unlock()
	latency, previous := w.network.latency, w.arrived
	if latency == 0 && previous == nil {
		return false
	}
	data, arrived := bytes.Clone(p), make(chan struct{})
	w.arrived = arrived
	time.AfterFunc(latency, func() {
		defer close(arrived)
		if previous != nil {
			<-previous
		}
		if !w.isCut() {
			w.Conn.SetWriteDeadline(time.Time{}) // the write itself met its deadline
			w.Conn.Write(data)
		}
	})
	return true
}

func (w *wire) CloseWrite() error {
	if w.isCut() {
		return nil
	}
	return w.Conn.CloseWrite()
}

func (w *wire) Close() error {
	w.network.mu.Lock()
	quiet := w.count <= w.network.lost
	if !w.answers && !w.closed {
		w.closed = true
		w.network.closed++
	}
	w.network.mu.Unlock()
	if quiet {
		return w.CloseRead()
	}
	return w.Conn.Close()
}

func (w *wire) SetWriteDeadline(t time.Time) error {
	w.deadline.Store(&t)
	return w.Conn.SetWriteDeadline(t)
}

func (w *wire) SetDeadline(t time.Time) error {
	return errors.Join(w.SetReadDeadline(t), w.SetWriteDeadline(t))
}
