// Package memnet provides in-memory network connections. Unlike sockets, they work in a
// testing/synctest bubble, so a test can run a client and its server in virtual time.
package memnet

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

// Listener is a [net.Listener] that accepts the connections created by its Dial method.
type Listener struct {
	name   name
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

// Listen returns a Listener whose Addr method reports address.
func Listen(address string) *Listener {
	return &Listener{name: name(address), conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Dial connects to the listener. It blocks until the connection is accepted.
func (l *Listener) Dial(ctx context.Context) (net.Conn, error) {
	near, far := Pipe()
	if err := l.Deliver(ctx, far); err != nil {
		return nil, errors.Join(err, near.Close(), far.Close())
	}
	return near, nil
}

// Deliver hands conn to a call of Accept. It returns [ErrRefused] if the listener is closed, and
// ctx's error if ctx is done first.
func (l *Listener) Deliver(ctx context.Context, conn net.Conn) error {
	select {
	case l.conns <- conn:
		return nil
	case <-l.closed:
		return ErrRefused
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ErrRefused is the error that Dial returns when the listener is closed.
var ErrRefused error = &net.OpError{Op: "dial", Net: "memory", Err: syscall.ECONNREFUSED}

// Accept waits for the next connection. After Close it fails with
// [net.ErrClosed].
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener, but not the connections that it has accepted.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr returns the address that was passed to Listen.
func (l *Listener) Addr() net.Addr { return l.name }

type name string

func (n name) Network() string { return "memory" }
func (n name) String() string  { return string(n) }

// Pipe returns the two ends of an unbuffered connection: a write blocks until the other end has
// read all of it.
func Pipe() (near, far *Conn) {
	toFar, fromNear := net.Pipe()
	toNear, fromFar := net.Pipe()
	return &Conn{toFar, fromFar}, &Conn{toNear, fromNear}
}

// Conn is one end of a connection. Its two directions can be closed separately.
type Conn struct{ out, in net.Conn }

func (c *Conn) Read(p []byte) (int, error)  { return c.in.Read(p) }
func (c *Conn) Write(p []byte) (int, error) { return c.out.Write(p) }

// CloseRead closes the incoming direction.
func (c *Conn) CloseRead() error { return c.in.Close() }

// CloseWrite closes the outgoing direction.
func (c *Conn) CloseWrite() error { return c.out.Close() }

// Close closes both directions.
func (c *Conn) Close() error { return errors.Join(c.in.Close(), c.out.Close()) }

// LocalAddr returns a placeholder that is the same for all connections.
func (c *Conn) LocalAddr() net.Addr { return c.out.LocalAddr() }

// RemoteAddr returns a placeholder that is the same for all connections.
func (c *Conn) RemoteAddr() net.Addr { return c.out.RemoteAddr() }

// SetReadDeadline implements [net.Conn].
func (c *Conn) SetReadDeadline(t time.Time) error { return c.in.SetReadDeadline(t) }

// SetWriteDeadline implements [net.Conn].
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.out.SetWriteDeadline(t) }

// SetDeadline implements [net.Conn].
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}
