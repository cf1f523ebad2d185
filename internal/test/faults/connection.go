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

// connection is that of a client that gives up: after a timeout it closes the connection, and opens a new one for the next
// request.
type connection struct {
	address    string
	conn       *net.TCPConn
	reader     *bufio.Reader
	unanswered bool
}

// Unanswered reports whether the server has received the last request, and no answer has reached this machine.
func (c *connection) Unanswered() bool { return c.unanswered }

// ask sends a request, and waits for the beginning of its answer.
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
		if _, err = c.reader.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
			err = c.hangUp(err)
			c.unanswered = err != nil
		}
	}
	if err != nil {
		c.close()
		return err
	}
	return c.conn.SetDeadline(time.Now().Add(startTime)) // the rest of the answer follows
}

// hangUp closes both directions. It returns nil if an answer has arrived just before: the server takes it for received. An
// answer that arrives later is refused with a reset. With Close alone, the server could not tell which of the two has happened.
func (c *connection) hangUp(why error) error {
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
		return why
	}
	return nil
}

func (c *connection) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
