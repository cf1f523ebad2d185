package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/platform/arrival"
	"holdfast/internal/platform/hangup"
)

// WriteTimeout is how long a write may wait for a client that does not read, before
// the connection is closed. It may take up to twice as long.
const WriteTimeout = 40 * time.Second

type listener struct {
	net.Listener
	maxHeaderBytes int // the maximum size of the header of a request in bytes
	closing        *sync.WaitGroup
}

func (l listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: accepted, maxHeaderBytes: l.maxHeaderBytes, closing: l.closing, arrivals: arrival.Of(accepted)}, nil
}

// conn is a connection of an HTTP server. It does five things for net/http:
//
//   - It notices a client that closes the connection while its request runs, even if
//     the client has sent more data before; see watch.
//   - It closes the connection of a client that does not read; see write.
//   - It turns net/http's own refusals into JSON; see refusal.go.
//   - It finds out whether the client has received an answer; see unread.go.
//   - It tracks requests that have been read but not handled; see arrival.go.
//
// One goroutine at a time may read, and one may write. Code that hijacks the
// connection, and sets write deadlines, must use the inner Conn.
type conn struct {
	net.Conn
	hangup.Counter

	maxHeaderBytes   int         // the maximum size of the header of a request in bytes
	hasWriteDeadline bool        // a write deadline is set; it may have passed
	hasReadDeadline  atomic.Bool // a read deadline is set
	failed           atomic.Bool // the connection has failed: the client did not close it
	readAhead        []byte      // data that watch has read, for the reads to come
	lastRead         []byte      // what the last Read has returned, in the buffer of net/http; see chunked.go
	http2            atomic.Bool // the client speaks HTTP/2

	tlsState *tls.ConnectionState // of a connection that speaks HTTP/2 over TLS; otherwise nil

	arrivals     *arrival.Conn               // nil if the connection is not tracked, and for the conn below TLS
	readAheadPin atomic.Pointer[arrival.Pin] // of the data in ahead
	streams      newStreams

	tracker grantTracker
	closing *sync.WaitGroup // of Close; nil for the conn below TLS, which has no answers
}

// maxAhead limits the bytes that a connection reads ahead while its request runs.
const maxReadAhead = 16 << 10

// Read reads what watch has read ahead, and then from the inner Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 1 && !c.hasReadDeadline.Load() && !c.http2.Load() { // the background read: all others have a deadline, or more room
		return c.backgroundRead(p)
	}
	if len(c.readAhead) > 0 {
		return c.takeReadAhead(p), nil
	}
	c.unpinReadAhead()
	n, err := c.read(p)
	if c.arrivals != nil && c.http2.Load() {
		c.streams.scan(c.arrivals, p[:n])
	}
	c.recordRead(p[:n])
	return n, err
}

// http2Preface begins the connection of a client that speaks HTTP/2 without TLS, such as Cloud Run with --use-http2, and Kubernetes for a
// port with the protocol kubernetes.io/h2c. net/http reads it alone.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// noteRecent sets recent. If net/http needs several reads for a header, as for the first one of a connection, they follow each other
// in its buffer.
func (c *conn) recordRead(read []byte) {
	if n := len(c.lastRead); n < cap(c.lastRead) && len(read) > 0 && &c.lastRead[:n+1][n] == &read[0] {
		read = c.lastRead[:n+len(read)]
	}
	c.lastRead = read
	if string(read) == http2Preface {
		c.http2.Store(true)
	}
}

// watch is the read with which net/http notices, while a request runs, that the client has closed the connection. net/http reads
// only one byte: if the client has sent anything after its request, such as the next one, a later close would go unnoticed. So
// watch goes on reading, and keeps up to maxAhead bytes. net/http ends it with a deadline in the past.
func (c *conn) backgroundRead(p []byte) (int, error) {
	if len(c.readAhead) == 0 {
		c.unpinReadAhead()
	}
	next := p
	for len(c.readAhead) < maxReadAhead {
		n, err := c.read(next)
		if n > 0 && c.readAheadPin.Load() == nil {
			c.readAheadPin.Store(c.arrivals.Pin())
		}
		c.readAhead = append(c.readAhead, next[:n]...)
		if err != nil {
			return 0, err
		}
		if len(next) == 1 {
			next = make([]byte, 512)
		}
		next = next[:min(len(next), maxReadAhead-len(c.readAhead))]
	}
	return c.takeReadAhead(p), nil
}

// unpinAhead must be called when net/http has dealt with the data that watch has read.
func (c *conn) unpinReadAhead() { c.readAheadPin.Swap(nil).Release() }

// take moves data that was read ahead to p.
func (c *conn) takeReadAhead(p []byte) int {
	n := copy(p, c.readAhead)
	if c.readAhead = c.readAhead[n:]; len(c.readAhead) == 0 {
		c.readAhead = nil
	}
	return n
}

func (c *conn) read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.Record(0, err)
	if err != nil && err != io.EOF && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.failed.Store(true)
	}
	return n, err
}

// SetReadDeadline sets the deadline of the running read, and of those to come.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.hasReadDeadline.Store(!t.IsZero())
	return c.Conn.SetReadDeadline(t)
}

// Write writes p. If p is a refusal by net/http itself, it writes that in JSON.
func (c *conn) Write(p []byte) (int, error) {
	status := builtinErrorStatus(p)
	if status == 0 {
		return c.write(p)
	}
	if _, err := c.write(builtinErrorAsJSON(status, p, c.maxHeaderBytes)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// write writes p within WriteTimeout, so that a client that does not read cannot occupy a goroutine for ever. Setting a deadline
// for each write would cost more than most writes. So the deadline of an earlier write stays, and when it has passed this write
// gets a new one.
func (c *conn) write(p []byte) (int, error) {
	if !c.hasWriteDeadline {
		if err := c.renewWriteDeadline(); err != nil {
			return 0, err
		}
	}
	unsent := c.tracker.unsent.Load()
	if unsent && !c.tracker.beginWrite() {
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		if err = c.renewWriteDeadline(); err == nil {
			var rest int
			rest, err = c.Conn.Write(p[n:])
			n += rest
		}
	}
	c.Record(n, err)
	if unsent {
		c.tracker.endWrite(c, err)
	}
	return n, err
}

func (c *conn) renewWriteDeadline() error {
	c.hasWriteDeadline = true
	return c.Conn.SetWriteDeadline(time.Now().Add(WriteTimeout))
}

// SetWriteDeadline does nothing: write sets the deadlines. net/http calls it after every request.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// SetDeadline sets the read deadline only.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// CloseWrite closes the server's side of the connection. net/http does so after a refusal, to give the client time to read it.
func (c *conn) CloseWrite() error { return CloseWrite(c.Conn) }

// CloseWrite closes the server's side of a connection, if its type supports that.
func CloseWrite(c net.Conn) error {
	half, ok := c.(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	return half.CloseWrite()
}

type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	if secured, ok := c.(*tlsConn); ok {
		c = &secured.conn
	}
	return context.WithValue(ctx, connKey{}, c)
}

// UntilLost returns a context that ends with ctx, the context of a request. Its cause is lost if the connection has failed, and
// that of ctx if the client has closed it. The function releases the context.
func WithFailureCause(ctx context.Context, lost error) (context.Context, func()) {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return ctx, func() {}
	}
	until, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unhook := context.AfterFunc(ctx, func() {
		if c.failed.Load() {
			cancel(lost)
		} else {
			cancel(context.Cause(ctx))
		}
	})
	return until, func() {
		unhook()
		cancel(nil)
	}
}
