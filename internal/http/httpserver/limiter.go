package httpserver

import (
	"fmt"
	"net/netip"
	"sync"

	"holdfast/internal/access/auth"
)

// Limiter limits how many connections are open, in all and from one address (see
// auth.ClientNetwork). A nil Limiter allows any number.
type Limiter struct {
	maxTotal, maxPerAddress int // zero is no limit

	mu         sync.Mutex
	total      int
	perAddress map[netip.Prefix]int
}

// NewLimiter returns a limiter; nil if there is nothing to limit. Zero is no limit.
func NewLimiter(maxTotal, maxPerAddress int) *Limiter {
	if maxTotal == 0 && maxPerAddress == 0 {
		return nil
	}
	return &Limiter{maxTotal: maxTotal, maxPerAddress: maxPerAddress, perAddress: map[netip.Prefix]int{}}
}

// Enter counts a connection from an address, or says which limit it would exceed.
// Leave must be called when the connection has ended.
func (l *Limiter) Acquire(from string) (release func(), exceeded string) {
	if l == nil {
		return func() {}, ""
	}
	port, _ := netip.ParseAddrPort(from)
	address := auth.ClientNetwork(port.Addr())
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.maxTotal > 0 && l.total >= l.maxTotal:
		return nil, fmt.Sprintf("%d are open; more are not allowed", l.total)
	case l.maxPerAddress > 0 && l.perAddress[address] >= l.maxPerAddress:
		return nil, fmt.Sprintf("%d of your address are open; more are not allowed", l.perAddress[address])
	}
	l.total++
	l.perAddress[address]++
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.total--
		if l.perAddress[address]--; l.perAddress[address] == 0 {
			delete(l.perAddress, address)
		}
	}), ""
}

// Enter counts a connection of another server in the limits of this one, as [Limiter.Enter] does.
func (s *Server) AcquireConn(from string) (release func(), exceeded string) {
	return s.connections.Acquire(from)
}
