package httpserver

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/hangup"
)

// RevokeIfUndelivered arranges for grant to be passed to the revoke function if the response does
// not reach the client. ctx is the request's context. RevokeIfUndelivered must be called before the
// response is written.
//
// Over HTTP/2, delivery is not tracked and the revoke function is never called. Instead,
// RevokeIfUndelivered returns false if the client has already disconnected, and the caller must
// revoke the grant. HTTP/2 clients never half-close, so a client that has closed its side is no
// longer reading.
func RevokeIfUndelivered(ctx context.Context, revoke func(delivery.Grant), grant delivery.Grant) bool {
	c, tracker := trackerOf(ctx)
	if tracker != nil {
		tracker.add(c, revoke, grant)
		return true
	}
	return c == nil || ctx.Err() == nil && !hangup.Ended(c)
}

// ClientHalfClosed reports whether the client has shut down its sending side after sending the
// request with the context ctx. It always returns false over HTTP/2.
func ClientHalfClosed(ctx context.Context) bool {
	c, tracker := trackerOf(ctx)
	return tracker != nil && hangup.Ended(c)
}

// trackerOf returns the connection that carried the request with the context ctx, and that
// connection's grantTracker. The tracker is nil over HTTP/2.
func trackerOf(ctx context.Context) (net.Conn, *grantTracker) {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	if one, ok := c.(*conn); ok && !one.http2.Load() {
		return c, &one.tracker
	}
	return c, nil
}

// grantTracker records the grants on an HTTP/1 connection that the client may not have received.
type grantTracker struct {
	unsent atomic.Bool // the response with the latest grant has not been written yet

	mu       sync.Mutex
	grants   delivery.Ledger
	revoke   func(delivery.Grant)
	writing  bool // the response with the latest grant is being written
	closed   bool // Close was called
	settling bool // a goroutine is checking what was delivered, and will close the socket
}

func (u *grantTracker) add(c net.Conn, revoke func(delivery.Grant), grant delivery.Grant) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.grants.Prune(c)
	u.grants.Add(delivery.Unsent, grant)
	u.revoke = revoke
	u.unsent.Store(true)
}

// beginWrite must be called before each write while u.unsent is set, and endWrite after it.
// beginWrite returns false if the connection has been closed. The write must then be skipped,
// because the grant may already have been revoked.
func (u *grantTracker) beginWrite() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writing = !u.closed
	return u.writing
}

// endWrite records the result of a write that beginWrite allowed.
func (u *grantTracker) endWrite(c net.Conn, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writing = false
	if err == nil {
		u.unsent.Store(false)
		u.grants.Sent(hangup.Sent(c))
	}
}

// Close closes the connection. If the client disconnected first and may have missed a grant, a
// background goroutine determines what was delivered, revokes the other grants, and then closes the
// socket.
//
// During shutdown, net/http closes idle connections, and the goroutine that serves each one closes
// it again, possibly concurrently. Neither call returns until any background work has been added to
// c.closing.
func (c *conn) Close() error {
	c.arrivals.Suspend() // the socket may stay open for a while, but no further request is read
	c.unpinReadAhead()
	c.streams.close()
	u := &c.tracker
	u.mu.Lock()
	defer u.mu.Unlock()
	again := u.closed
	u.closed = true
	switch {
	case u.writing: // the writing goroutine will call Close again
	case again:
		// A grant that was added after the first Close belongs to a request that arrived while
		// net/http was closing the connection. Revoke it synchronously, because Shutdown may
		// already have stopped waiting for c.closing.
		for _, grant := range u.grants.Undelivered(hangup.Sent(c)) {
			u.revoke(grant)
		}
	case u.unsent.Load() || !u.grants.Empty() && hangup.Ended(c):
		u.settling = true
		grants, revoke := u.grants, u.revoke
		u.grants = delivery.Ledger{}
		c.closing.Go(func() {
			defer c.Conn.Close()
			if hangup.Ended(c) {
				c.readUntilEOF()
			}
			for _, grant := range grants.Undelivered(hangup.Received(c)) {
				revoke(grant)
			}
		})
	}
	if u.settling {
		return nil
	}
	return c.Conn.Close()
}

// readUntilEOF discards input until it reaches the client's EOF or reset, because [hangup.Received]
// needs to know which of the two occurred.
func (c *conn) readUntilEOF() {
	c.Conn.SetReadDeadline(time.Now().Add(hangup.ReceiptTime))
	for buffer := make([]byte, 512); ; {
		if _, err := c.read(buffer); err != nil {
			return
		}
	}
}

func (c *conn) NetConn() net.Conn { return c.Conn }

func (c *limitedConn) NetConn() net.Conn { return c.Conn }
