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

// RevokeIfUndelivered arranges for a grant to be revoked if its response does not reach the client.
// The ctx argument is the request's context. If the result is true, the caller should write the
// response. If it is false, the client has already disconnected, and the caller must revoke the
// grant itself.
//
// Over HTTP/1, the result is always true. The connection tracks the delivery of the response, and
// calls revoke(grant) later if the response was lost.
//
// Over HTTP/2, the function checks only whether the client is still connected, and never calls the
// revoke function. The result is false if the request was cancelled or the client has closed its
// sending side. Unlike an HTTP/1 client, an HTTP/2 client never reads after closing that side.
func RevokeIfUndelivered(ctx context.Context, revoke func(delivery.Grant), grant delivery.Grant) bool {
	c, tracker := trackerOf(ctx)
	if tracker != nil {
		tracker.add(c, revoke, grant)
		return true
	}
	return c == nil || ctx.Err() == nil && !hangup.Ended(c)
}

// ClientHalfClosed reports whether the client has shut down its sending side. The ctx argument is
// the context of the client's request. The result is always false over HTTP/2.
func ClientHalfClosed(ctx context.Context) bool {
	c, tracker := trackerOf(ctx)
	return tracker != nil && hangup.Ended(c)
}

// trackerOf takes the context of a request, and returns the request's connection and that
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

// beginWrite reports whether a response that contains a grant may be written. It returns false if
// the connection has been closed, because the grant may then already have been revoked.
//
// While u.unsent is true, the connection must call beginWrite before each write, and endWrite after
// each write that beginWrite allowed.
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

// Close closes the connection. If the client may have missed a response with a grant, the socket is
// closed in the background. A goroutine first revokes the grants that did not reach the client, and
// then closes the socket.
//
// Close may be called twice, even concurrently. During shutdown, an idle connection is closed both
// by http.Server.Shutdown and by the goroutine that serves the connection. Neither call returns
// before the background goroutine has been added to c.closing. Shutdown therefore always waits for
// that goroutine.
func (c *conn) Close() error {
	// The socket may stay open for a while, but no further request will be read from it. Lock
	// requests on other connections must therefore stop waiting for its input to be handled.
	c.arrivals.Suspend()
	c.unpinReadAhead()
	c.streams.close()
	u := &c.tracker
	u.mu.Lock()
	defer u.mu.Unlock()
	again := u.closed
	u.closed = true
	switch {
	// A response with a grant is being written, and may or may not reach the client. The writing
	// goroutine calls Close again afterwards, and that call revokes the grant if necessary.
	case u.writing:
	case again:
		// Close has already been called. A request may have arrived just as net/http was closing
		// the connection, and may have been granted since that first call. Revoke such a grant
		// synchronously, because Shutdown may already have finished waiting for the goroutines in
		// c.closing.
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
