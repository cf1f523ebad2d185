package raftsim

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conn is one end of a simulated connection. Data arrives in order after a random delay, and is
// held back while the link is cut.
type conn struct {
	port    *Port
	in, out *flow
	abrupt  atomic.Bool // Close drops data that has not arrived yet
}

// add registers the connection with its port. It returns false if the port's process has crashed.
func (c *conn) add() bool {
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	if c.port.dead {
		return false
	}
	if c.port.conns == nil {
		c.port.conns = map[*conn]struct{}{}
	}
	c.port.conns[c] = struct{}{}
	return true
}

func (c *conn) Read(b []byte) (int, error)  { return c.in.read(b) }
func (c *conn) Write(b []byte) (int, error) { return c.out.write(b) }

func (c *conn) CloseWrite() error {
	c.out.end()
	return nil
}

func (c *conn) SetLinger(int) error {
	c.abrupt.Store(true)
	return nil
}

func (c *conn) Close() error {
	if c.abrupt.Load() {
		c.out.discard()
	} else {
		c.out.end()
	}
	c.in.fail(net.ErrClosed, 0)
	c.port.mu.Lock()
	delete(c.port.conns, c)
	c.port.mu.Unlock()
	return nil
}

func (c *conn) LocalAddr() net.Addr                { return name(c.port.address) }
func (c *conn) RemoteAddr() net.Addr               { return name("another node") }
func (c *conn) SetWriteDeadline(time.Time) error   { return nil } // writes never block
func (c *conn) SetReadDeadline(at time.Time) error { c.in.setDeadline(at); return nil }
func (c *conn) SetDeadline(at time.Time) error     { c.in.setDeadline(at); return nil }

// flow is one direction of a connection.
type flow struct {
	network  *Network
	from, to int
	link     *Link

	mu      sync.Mutex
	packets []packet
	ended   bool // the writer has closed the flow
	// err is the error that has broken the flow. The writer gets it immediately, but the reader
	// gets it only once the time failAt has been reached.
	err      error
	failAt   time.Time // zero while err is nil
	deadline time.Time
	changed  chan struct{} // closed to wake the reader
}

// packet is the data of one write. A packet with nil bytes marks EOF.
type packet struct {
	at    time.Time
	bytes []byte
}

func (f *flow) wake() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changedLocked()
}

func (f *flow) changedLocked() {
	close(f.changed)
	f.changed = make(chan struct{})
}

// fail breaks the flow with err. The writer sees the error immediately, and the reader after the
// given delay.
func (f *flow) fail(err error, after time.Duration) {
	f.mu.Lock()
	if at := time.Now().Add(after); f.err == nil || at.Before(f.failAt) {
		f.err, f.failAt = err, at
	}
	f.changedLocked()
	f.mu.Unlock()
	f.network.mu.Lock()
	delete(f.network.flows, f)
	f.network.mu.Unlock()
}

func (f *flow) setDeadline(at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deadline = at
	f.changedLocked()
}

func (f *flow) end() { f.put(nil) }

// discard drops all undelivered data and resets the flow. The reader sees the reset after a network
// delay.
func (f *flow) discard() {
	f.network.mu.Lock()
	after := f.link.delay()
	f.network.mu.Unlock()
	f.mu.Lock()
	broken := f.err != nil
	if !broken {
		f.packets = nil
	}
	f.mu.Unlock()
	if !broken {
		f.fail(syscall.ECONNRESET, after)
	}
}

func (f *flow) write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return len(b), f.put(append([]byte(nil), b...))
}

func (f *flow) put(b []byte) error {
	f.network.mu.Lock()
	at := time.Now()
	if running := f.network.paused[f.from]; running.After(at) {
		at = running
	}
	at = at.Add(f.link.delay())
	f.network.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return errors.Join(syscall.EPIPE, f.err)
	}
	if f.ended {
		return net.ErrClosed
	}
	f.ended = b == nil
	if n := len(f.packets); n > 0 && f.packets[n-1].at.After(at) {
		at = f.packets[n-1].at
	}
	f.packets = append(f.packets, packet{at, b})
	f.changedLocked()
	return nil
}

func (f *flow) read(b []byte) (int, error) {
	for {
		n, again, changed, err := f.readArrived(b)
		if n > 0 || err != nil {
			return n, err
		}
		var timer <-chan time.Time
		if !again.IsZero() {
			timer = time.After(time.Until(again))
		}
		select {
		case <-changed:
		case <-timer:
		}
	}
}

// readArrived reads without blocking. If no data has arrived, the caller should retry at the
// returned time, or as soon as the returned channel is closed. A zero time means that the caller
// must wait for the channel.
func (f *flow) readArrived(b []byte) (n int, again time.Time, changed <-chan struct{}, err error) {
	f.network.mu.Lock()
	cut, running := f.link.Cuts > 0, f.network.paused[f.to]
	f.network.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if f.err != nil && !now.Before(f.failAt) {
		return 0, again, nil, f.err
	}
	if !f.deadline.IsZero() && !now.Before(f.deadline) {
		return 0, again, nil, os.ErrDeadlineExceeded
	}
	earliest := func(at time.Time) {
		if !at.IsZero() && (again.IsZero() || at.Before(again)) {
			again = at
		}
	}
	earliest(f.deadline)
	earliest(f.failAt)
	if now.Before(running) {
		earliest(running)
		return 0, again, f.changed, nil
	}
	if len(f.packets) == 0 || cut {
		return 0, again, f.changed, nil
	}
	first := &f.packets[0]
	if now.Before(first.at) {
		earliest(first.at)
		return 0, again, f.changed, nil
	}
	if first.bytes == nil {
		return 0, again, nil, io.EOF
	}
	n = copy(b, first.bytes)
	first.bytes = first.bytes[n:]
	if len(first.bytes) == 0 {
		f.packets = f.packets[1:]
	}
	return n, again, nil, nil
}

type name string

func (name) Network() string  { return "simulated" }
func (n name) String() string { return string(n) }
