package hangup

import (
	"errors"
	"net"
	"sync/atomic"
	"syscall"
)

// Counter counts the bytes that were written to a socket. The type of a connection embeds it, and calls Note after each
// Read and Write. Of several such connections around each other, the innermost counts: TLS adds bytes.
type Counter struct {
	sent  atomic.Uint64
	reset atomic.Bool // the client has reset the connection, without an end of file before
}

// Note notes the result of a Read, with written zero, or of a Write.
func (c *Counter) Record(written int, err error) {
	if written > 0 {
		c.sent.Add(uint64(written))
	}
	if err != nil && errors.Is(err, syscall.ECONNRESET) {
		c.reset.Store(true)
	}
}

func (c *Counter) counter() *Counter { return c }

// Sent returns how many bytes were written to the socket of a connection with a [Counter].
func Sent(c net.Conn) uint64 {
	if counter := counterOf(c); counter != nil {
		return counter.sent.Load()
	}
	return 0
}

// counterOf returns the innermost counter of a connection, or nil.
func counterOf(c net.Conn) (found *Counter) {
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
