package httpserver

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast/internal/access/auth"
	"holdfast/internal/locks/rejections"
)

// Limiter limits the number of open connections, both in total and per client address (see
// auth.ClientNetwork). It is safe for concurrent use. A nil Limiter allows any number.
type Limiter struct {
	maxTotal, maxPerAddress int // zero means no limit

	rejectedHTTP, rejectedElsewhere atomic.Uint64 // see [Server.RejectedConns]

	mu         sync.Mutex
	total      int
	perAddress map[netip.Prefix]int
}

// NewLimiter returns a Limiter with the given limits, where zero means no limit. It returns nil if
// both are zero.
func NewLimiter(maxTotal, maxPerAddress int) *Limiter {
	if maxTotal == 0 && maxPerAddress == 0 {
		return nil
	}
	return &Limiter{maxTotal: maxTotal, maxPerAddress: maxPerAddress, perAddress: map[netip.Prefix]int{}}
}

const addressIsFull = "from your address are open; more are not allowed"

// reasonOf returns the limit that a description from [Limiter.Acquire] refers to.
func reasonOf(exceeded string) rejections.Reason {
	if strings.HasSuffix(exceeded, addressIsFull) {
		return rejections.MaxConnectionsPerAddress
	}
	return rejections.MaxConnections
}

// Acquire counts a connection from remoteAddr toward the limits. On success, it returns a function
// that the caller must call when the connection closes. If the connection would exceed a limit, it
// returns a nil function and a description of that limit.
func (l *Limiter) Acquire(remoteAddr string) (release func(), exceeded string) {
	if l == nil {
		return func() {}, ""
	}
	port, _ := netip.ParseAddrPort(remoteAddr)
	address := auth.ClientNetwork(port.Addr())
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.maxTotal > 0 && l.total >= l.maxTotal:
		return nil, fmt.Sprintf("%d are open; more are not allowed", l.total)
	case l.maxPerAddress > 0 && l.perAddress[address] >= l.maxPerAddress:
		return nil, fmt.Sprintf("%d %s", l.perAddress[address], addressIsFull)
	}
	l.total++
	l.perAddress[address]++
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.total--
		l.perAddress[address]--
		if l.perAddress[address] == 0 {
			delete(l.perAddress, address)
		}
	}), ""
}

// AcquireConn counts a connection that was accepted elsewhere, such as on the Redis port, toward
// the limits of s. See [Limiter.Acquire]. The caller must reject a connection that exceeds a limit.
func (s *Server) AcquireConn(remoteAddr string) (release func(), exceeded string) {
	release, exceeded = s.connections.Acquire(remoteAddr)
	if exceeded != "" {
		s.connections.rejectedElsewhere.Add(1)
		s.Rejections.Count(reasonOf(exceeded))
		s.logRejectedConn(remoteAddr, exceeded)
	}
	return release, exceeded
}

// RejectedConns returns how many connections the limits have rejected: on the server's own listener,
// and through [Server.AcquireConn]. An extra connection whose request was served, such as a scrape,
// does not count.
func (s *Server) RejectedConns() (own, elsewhere uint64) {
	if s.connections == nil {
		return 0, 0
	}
	return s.connections.rejectedHTTP.Load(), s.connections.rejectedElsewhere.Load()
}
