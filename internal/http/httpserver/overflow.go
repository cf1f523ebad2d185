package httpserver

import (
	"net"
	"slices"
	"sync"
	"time"
)

// A server that has reached its connection limits must still serve health probes, metrics, renewals
// and unlocks. It therefore accepts up to maxOverflowConns extra connections. When yet another
// connection arrives, the server evicts (closes) one of the extra connections to make room.
//
// Each time a connection makes progress, it is protected from eviction for one of the durations
// below. Idle connections are therefore evicted quickly, while clients with high latency still have
// time to renew their locks.
const (
	maxOverflowConns = 128

	// firstByteTime is how long a new connection is protected from eviction while the server waits
	// for its first bytes. It can be short even for distant clients, because they send those bytes
	// directly after the last packet of the TCP handshake.
	firstByteTime = 100 * time.Millisecond

	// handshakeTime is how long a connection is protected from eviction after its first bytes have
	// arrived, so that the client can complete the TLS handshake or the request header.
	handshakeTime = time.Second

	// extendOrUnlockTime is how long a connection is protected from eviction once it has sent a
	// request that extends or releases holds.
	extendOrUnlockTime = 5 * time.Second
)

// overflowSet is the set of open connections that exceed the limits.
type overflowSet struct {
	changed  chan struct{}         // wakes makeRoom when a connection is removed or its protectedUntil changes
	rejected func(exceeded string) // is called for each connection that is evicted or has a request rejected

	mu   sync.Mutex
	open []*overflowConn
}

func newOverflowSet(rejected func(exceeded string)) *overflowSet {
	return &overflowSet{changed: make(chan struct{}, 1), rejected: rejected}
}

// overflowConn is a connection that exceeds the limits.
type overflowConn struct {
	limitedConn
	set      *overflowSet
	exceeded string    // describes the limit that the connection exceeds
	counted  sync.Once // see countRejection

	firstRead      time.Time // when the first bytes arrived; only the reading goroutine uses it
	protectedUntil time.Time // the connection is not evicted before this time; guarded by set.mu
}

// add adds c to the set. If the set is full, add blocks until another connection has been closed or
// can be evicted. Only one goroutine may call it at a time.
func (r *overflowSet) add(c net.Conn, exceeded string) *overflowConn {
	r.makeRoom()
	added := &overflowConn{set: r, exceeded: exceeded, protectedUntil: time.Now().Add(firstByteTime)}
	added.limitedConn = limitedConn{c, func() { r.remove(added) }}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = append(r.open, added)
	return added
}

// makeRoom blocks until a slot is free, evicting a connection if necessary.
func (r *overflowSet) makeRoom() {
	for {
		victim, wait := r.nextVictim()
		if victim == nil {
			return
		}
		if wait <= 0 {
			victim.countRejection()
			victim.Close()
			continue
		}
		select {
		case <-r.changed:
		case <-time.After(wait):
		}
	}
}

// nextVictim returns the connection that can be evicted soonest, and how long it is still protected
// from eviction. It returns nil if the set is not full, so that no eviction is needed.
func (r *overflowSet) nextVictim() (*overflowConn, time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) < maxOverflowConns {
		return nil, 0
	}
	victim := slices.MinFunc(r.open, func(a, b *overflowConn) int { return a.protectedUntil.Compare(b.protectedUntil) })
	return victim, time.Until(victim.protectedUntil)
}

// remove frees the slot of c. It is idempotent.
func (r *overflowSet) remove(c *overflowConn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = slices.DeleteFunc(r.open, func(other *overflowConn) bool { return other == c })
	r.notify()
}

func (r *overflowSet) notify() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// countRejection counts c as rejected, unless it has been counted already.
func (c *overflowConn) countRejection() {
	c.counted.Do(func() { c.set.rejected(c.exceeded) })
}

// protect prevents the eviction of c for the duration d, counted from now.
func (c *overflowConn) protect(d time.Duration) {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.protectedUntil = time.Now().Add(d)
	c.set.notify()
}

func (c *overflowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.firstRead.IsZero() {
		c.firstRead = time.Now()
		c.protect(handshakeTime)
	}
	return n, err
}

// handshakeDone is called when the server has completed the TLS handshake of c. A TLS 1.2 client
// needs one more network round trip before its request arrives. The method protects c from eviction
// for that long, and uses the duration of the handshake as an estimate of the round-trip time.
func (c *overflowConn) handshakeDone() {
	c.protect(min(time.Since(c.firstRead), handshakeTime) + firstByteTime)
}
