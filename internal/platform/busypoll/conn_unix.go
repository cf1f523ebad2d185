//go:build unix

package busypoll

import (
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/platform/monotonic"
)

// tcpConn is a *net.TCPConn, or a wrapper of one that buffers no input.
type tcpConn interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// newPollingConn wraps a TCP connection so that its reads busy-poll. It returns any other
// connection unchanged.
func newPollingConn(c net.Conn, maxPoll time.Duration) net.Conn {
	tcp, ok := c.(tcpConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	return &pollingConn{tcpConn: tcp, raw: raw, policy: pollPolicy{maxPoll: maxPoll}}
}

type pollingConn struct {
	tcpConn
	raw     syscall.RawConn
	expired atomic.Bool // the read deadline was already in the past when it was set

	mu     sync.Mutex // held during a read
	policy pollPolicy
}

// NetConn returns the connection that c wraps.
func (c *pollingConn) NetConn() net.Conn { return c.tcpConn }

func (c *pollingConn) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.policy.alone {
		// This read cannot poll, so it does not need to be timed.
		n, err := c.tcpConn.Read(p)
		c.policy.markActive()
		return n, err
	}
	began := monotonic.Now()
	if c.policy.begin(began) {
		c.poll(began)
	}
	n, err := c.tcpConn.Read(p)
	c.policy.end(began, monotonic.Now())
	return n, err
}

// poll spins until the socket is readable or has an error. It gives up once c.policy.maxPoll has
// passed since the given start time. It yields to other goroutines between checks.
func (c *pollingConn) poll(began time.Time) {
	ready := false
	fds := []unix.PollFd{{Events: unix.POLLIN}}
	check := func(fd uintptr) {
		fds[0].Fd = int32(fd)
		n, err := unix.Poll(fds, 0)
		ready = n > 0 || err != nil && err != unix.EINTR
	}
	for !c.expired.Load() && time.Since(began) < c.policy.maxPoll {
		if err := c.raw.Control(check); err != nil || ready {
			return
		}
		runtime.Gosched()
	}
}

// SetReadDeadline sets the read deadline. A deadline in the past also interrupts a read that is
// polling.
func (c *pollingConn) SetReadDeadline(t time.Time) error {
	c.expired.Store(!t.IsZero() && time.Until(t) <= 0)
	return c.tcpConn.SetReadDeadline(t)
}

func (c *pollingConn) SetDeadline(t time.Time) error {
	c.expired.Store(!t.IsZero() && time.Until(t) <= 0)
	return c.tcpConn.SetDeadline(t)
}
