package faults

import (
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Link is a TCP proxy between two processes, into which network faults can be injected. Initially
// it forwards all data unchanged.
type Link struct {
	Name string

	listener net.Listener
	done     sync.WaitGroup

	mu      sync.Mutex
	to      string
	state   linkState
	changed chan struct{} // closed when the state changes
	conns   map[net.Conn]struct{}
	closed  bool
}

// linkState describes the current fault of a link. The zero value means no fault.
type linkState struct {
	forward, backward bool          // block all data in this direction
	delay             time.Duration // maximum random delay per chunk of data
	flaky             float64       // probability that a chunk resets its connection
}

// NewLink starts a link that accepts connections on listenAddr and forwards them to targetAddr.
// Port 0 in listenAddr selects a free port.
func NewLink(name, listenAddr, targetAddr string) (*Link, error) {
	listener, err := net.Listen("tcp", listenAddr)
	if err != nil {
		return nil, err
	}
	l := &Link{Name: name, to: targetAddr, listener: listener, changed: make(chan struct{}), conns: map[net.Conn]struct{}{}}
	l.done.Go(l.accept)
	return l, nil
}

// Addr returns the address on which the link listens.
func (l *Link) Addr() string { return l.listener.Addr().String() }

// Set changes the fault of the link.
func (l *Link) Set(state linkState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state = state
	close(l.changed)
	l.changed = make(chan struct{})
}

// To forwards new connections to a different address.
func (l *Link) To(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.to = address
}

// Close closes the link and all of its connections.
func (l *Link) Close() {
	l.listener.Close()
	l.mu.Lock()
	l.closed = true
	for conn := range l.conns {
		conn.Close()
	}
	close(l.changed)
	l.changed = make(chan struct{})
	l.mu.Unlock()
	l.done.Wait()
}

func (l *Link) accept() {
	for {
		near, err := l.listener.Accept()
		if err != nil {
			return
		}
		l.done.Go(func() { l.proxy(near) })
	}
}

// track registers conn so that Close closes it. It returns false if the link is already closed.
func (l *Link) track(conn net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.conns[conn] = struct{}{}
	}
	return !l.closed
}

func (l *Link) untrack(conn net.Conn) {
	conn.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, conn)
}

// proxy dials the link's destination for the accepted connection, and copies data in both
// directions.
func (l *Link) proxy(accepted net.Conn) {
	defer l.untrack(accepted)
	if !l.track(accepted) || !l.pass(true) {
		return
	}
	l.mu.Lock()
	to := l.to
	l.mu.Unlock()
	far, err := net.Dial("tcp", to)
	if err != nil {
		accepted.(*net.TCPConn).SetLinger(0) // reset, to mimic a refused connection
		return
	}
	defer l.untrack(far)
	if !l.track(far) {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { l.pump(accepted.(*net.TCPConn), far.(*net.TCPConn), true) })
	both.Go(func() { l.pump(far.(*net.TCPConn), accepted.(*net.TCPConn), false) })
	both.Wait()
}

// pass blocks until the current fault lets a chunk through in the given direction. It returns false
// if the connection must be reset instead.
func (l *Link) pass(forward bool) bool {
	for {
		l.mu.Lock()
		state, changed, closed := l.state, l.changed, l.closed
		l.mu.Unlock()
		switch {
		case closed:
			return false
		case forward && state.forward || !forward && state.backward:
			<-changed
			continue
		case state.flaky > 0 && rand.Float64() < state.flaky:
			return false
		case state.delay > 0:
			time.Sleep(rand.N(state.delay))
		}
		return true
	}
}

func (l *Link) pump(from, to *net.TCPConn, forward bool) {
	buffer := make([]byte, 16<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil && err != io.EOF || !l.pass(forward) {
			// Reset both sides.
			from.SetLinger(0)
			to.SetLinger(0)
			from.Close()
			to.Close()
			return
		}
		if _, writeErr := to.Write(buffer[:n]); writeErr != nil {
			from.SetLinger(0)
			from.Close()
			return
		}
		if err == io.EOF {
			to.CloseWrite()
			return
		}
	}
}
