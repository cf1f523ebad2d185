package faults

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"holdfast"
)

// connection is the TCP connection of a short-timeout client. After a timeout it is closed, and the
// next request opens a new one.
type connection struct {
	address    string
	conn       *net.TCPConn
	reader     *bufio.Reader
	unanswered bool
}

// Unanswered reports whether the last request was sent but timed out before any response arrived.
func (c *connection) Unanswered() bool { return c.unanswered }

// send writes request, and waits for the first byte of the response.
func (c *connection) send(ctx context.Context, request []byte) error {
	c.unanswered = false
	if c.conn == nil {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return holdfast.Unavailable(nil, "%v", err)
		}
		if err != nil {
			return err
		}
		c.conn, c.reader = conn.(*net.TCPConn), bufio.NewReader(conn)
	}
	deadline, _ := ctx.Deadline()
	err := c.conn.SetDeadline(deadline)
	if err == nil {
		_, err = c.conn.Write(request)
	}
	if err == nil {
		_, err = c.reader.Peek(1)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = c.hangUp(err)
			c.unanswered = err != nil
		}
	}
	if err != nil {
		c.close()
		return err
	}
	return c.conn.SetDeadline(time.Now().Add(startTime)) // for reading the rest of the response
}

// hangUp abandons a request by shutting down both directions of the connection. It returns nil if
// the response has already arrived, and the given error otherwise.
//
// The client and the server must agree on whether the response was delivered:
//
//   - A response that arrived before the shutdown counts as delivered.
//   - A response that arrives later triggers a TCP reset, which tells the server that the delivery
//     failed.
//
// With Close alone, the server could not distinguish the two cases.
func (c *connection) hangUp(cause error) error {
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return err
	}
	if err := raw.Control(func(fd uintptr) { err = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) }); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	if err := c.conn.SetReadDeadline(time.Now().Add(startTime)); err != nil {
		return err
	}
	if _, err := c.reader.Peek(1); err != nil {
		return cause
	}
	return nil
}

func (c *connection) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
