package httpserver

import (
	"net"
	"slices"
	"sync"
	"time"
)

// A server keeps up to maxOverflowConns connections open beyond its limits. It evicts one of them
// only when a new connection needs the slot. Each step of a request protects the connection from
// eviction for one of the times below. Idle clients therefore make room quickly for health probes,
// while clients with high latency still have time to renew their locks.
const (
	maxOverflowConns = 128

	// firstByteTime is the minimum time for a client to send its first bytes. They follow the TCP
	// handshake immediately, regardless of latency.
	firstByteTime = 100 * time.Millisecond

	// handshakeTime is the minimum time, after the first bytes, to complete the TLS handshake or the
	// request header.
	handshakeTime = time.Second

	// extendOrUnlockTime is the minimum time for a request that extends or releases holds.
	extendOrUnlockTime = 5 * time.Second
)

// overflowSet is the set of open connections that exceed the limits.
type overflowSet struct {
	changed chan struct{} // wakes add after a removal or a change of protectedUntil

	mu   sync.Mutex
	open []*overflowConn
}

func newOverflowSet() *overflowSet {
	return &overflowSet{changed: make(chan struct{}, 1)}
}

// overflowConn is a connection that exceeds the limits.
type overflowConn struct {
	limitedConn
	set      *overflowSet
	exceeded string // describes the limit that the connection exceeds

	firstRead      time.Time // when the first bytes arrived; only the reading goroutine uses it
	protectedUntil time.Time // the connection is not evicted before this time; guarded by set.mu
}

// add registers c. If all slots are taken, it blocks until a connection has been closed or can be
// evicted. Only one goroutine may call it at a time.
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
			victim.Close()
			continue
		}
		select {
		case <-r.changed:
		case <-time.After(wait):
		}
	}
}

// nextVictim returns the connection whose protection ends first, and the time until then. It
// returns nil if a slot is free.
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

// handshakeDone protects c for one more round trip, because a TLS 1.2 client sends its request only
// after the handshake is complete. The duration of the handshake serves as the estimate of a round
// trip.
func (c *overflowConn) handshakeDone() {
	c.protect(min(time.Since(c.firstRead), handshakeTime) + firstByteTime)
}
