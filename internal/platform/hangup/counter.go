package hangup

import (
	"errors"
	"net"
	"sync/atomic"
	"syscall"
)

// Counter counts the bytes written to a socket. A connection type embeds it and calls Record after
// each Read and Write. If wrappers are nested, the innermost Counter is used, because it includes
// the TLS overhead.
type Counter struct {
	sent  atomic.Uint64
	reset atomic.Bool // the client reset the connection without closing it first
}

// Record must be called after each Read and Write on the connection, with the error that the call
// returned. The first argument is the number of bytes that a Write sent, and must be zero for a
// Read.
func (c *Counter) Record(written int, err error) {
	if written > 0 {
		c.sent.Add(uint64(written))
	}
	if err != nil && errors.Is(err, syscall.ECONNRESET) {
		c.reset.Store(true)
	}
}

func (c *Counter) counter() *Counter { return c }

// Sent returns the number of bytes written to the socket of c, or zero if c has no [Counter].
func Sent(c net.Conn) uint64 { return CounterOf(c).Sent() }

// Sent returns the number of bytes written to the socket. A nil Counter returns zero.
func (c *Counter) Sent() uint64 {
	if c == nil {
		return 0
	}
	return c.sent.Load()
}

// CounterOf returns the innermost Counter of a connection, or nil if it has none.
func CounterOf(c net.Conn) (found *Counter) {
	for {
		if counting, ok := c.(interface{ counter() *Counter }); ok {
			found = counting.counter()
		}
		inner, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return found
		}
		c = inner.NetConn()
	}
}
