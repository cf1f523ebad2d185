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

// RevokeIfUnread lets revoke be called if the answer to the request of ctx, which has a grant, does not reach the client. It
// must be called before the answer is written. Over HTTP/2, where no client closes its sending side alone, it returns false
// if the client has gone already; then revoke is not called.
func RevokeIfUndelivered(ctx context.Context, revoke func(delivery.Grant), grant delivery.Grant) bool {
	c, tracker := trackerOf(ctx)
	if tracker != nil {
		tracker.add(c, revoke, grant)
		return true
	}
	return c == nil || ctx.Err() == nil && !hangup.Ended(c)
}

// HasEnded reports whether the client has closed its sending side after the request of ctx, over HTTP/1.
func ClientHalfClosed(ctx context.Context) bool {
	c, tracker := trackerOf(ctx)
	return tracker != nil && hangup.Ended(c)
}

// unreadOf returns the connection of a request, and its unread answers, which are nil over HTTP/2.
func trackerOf(ctx context.Context) (net.Conn, *grantTracker) {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	if one, ok := c.(*conn); ok && !one.http2.Load() {
		return c, &one.tracker
	}
	return c, nil
}

// unread has the answers with a grant that the client may not have received.
type grantTracker struct {
	unsent atomic.Bool // the last of them has not been written

	mu       sync.Mutex
	grants   delivery.Ledger
	revoke   func(delivery.Grant)
	writing  bool // the last of them is being written
	closed   bool // Close was called
	settling bool // a goroutine finds out what was received, and then closes the connection
}

func (u *grantTracker) add(c net.Conn, revoke func(delivery.Grant), grant delivery.Grant) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.grants.Prune(c)
	u.grants.Add(delivery.Unsent, grant)
	u.revoke = revoke
	u.unsent.Store(true)
}

// begin must be called before a write while an answer is unsent, and wrote after it. It returns false if the connection
// has been closed: then its grants may have been revoked already, and the client must not read them.
func (u *grantTracker) beginWrite() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writing = !u.closed
	return u.writing
}

// wrote ends a write that began with begin.
func (u *grantTracker) endWrite(c net.Conn, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writing = false
	if err == nil {
		u.unsent.Store(false)
		u.grants.Sent(hangup.Sent(c))
	}
}

// Close closes the connection. If the client has closed it before, and may not have received a grant, that happens a
// moment later, when it is known whether it has.
//
// When the server shuts down, net/http closes idle connections, and the goroutine that serves one closes it again, perhaps
// at the same time. Both calls return only once c.closing counts what is left to do.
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
	case u.writing: // the goroutine that writes closes the connection, too
	case again:
		// An answer that comes only now is to a request that arrived while net/http closed the connection. Shutdown may have
		// returned, so nothing may be left to c.closing.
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

// awaitEnd reads up to the end of file or the reset that has arrived: [hangup.Received] has to know which.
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
