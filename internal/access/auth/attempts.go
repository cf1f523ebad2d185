package auth

import (
	"log/slog"
	"net/netip"
	"sync"
	"time"
)

const (
	// attemptsWindow is the period over which failed attempts are counted. All counts reset after
	// it.
	attemptsWindow = time.Minute

	// freeAttempts is how many times an address may fail to authenticate within attemptsWindow
	// before its error responses are delayed.
	freeAttempts = 10

	// attemptDelay is how long an error response is delayed once the address has used up its
	// freeAttempts.
	attemptDelay = time.Second

	// maxAddresses is the maximum number of addresses whose failed attempts are counted separately.
	// All further addresses share one counter.
	maxAddresses = 4096
)

// Attempts counts failed authentication attempts per client address and delays the error responses
// to repeat offenders. A 256-bit token cannot be guessed anyway, so the delay serves only to limit
// load. Requests with valid credentials are never delayed.
//
// The zero value is ready for use. Attempts is safe for concurrent use and uses bounded memory.
type Attempts struct {
	mu          sync.Mutex
	windowStart time.Time
	failures    map[netip.Prefix]int
}

// Failed records a failed attempt from an address and returns how long to delay the response. The
// second result is true for the address's first delayed attempt in the current window.
func (a *Attempts) Failed(from netip.Addr, now time.Time) (delay time.Duration, first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failures == nil || now.Sub(a.windowStart) >= attemptsWindow {
		a.failures, a.windowStart = map[netip.Prefix]int{}, now
	}
	client := ClientNetwork(from)
	if _, known := a.failures[client]; !known && len(a.failures) >= maxAddresses {
		client = netip.Prefix{}
	}
	a.failures[client]++
	if a.failures[client] <= freeAttempts {
		return 0, false
	}
	return attemptDelay, a.failures[client] == freeAttempts+1
}

// Delay records a failed attempt from remoteAddr, which has the form ip:port, and sleeps for the
// resulting delay. It returns early if either channel is closed.
func (a *Attempts) Delay(remoteAddr string, log *slog.Logger, disconnected, stopping <-chan struct{}) {
	address, _ := netip.ParseAddrPort(remoteAddr)
	delay, first := a.Failed(address.Addr(), time.Now())
	if first {
		log.Warn("many requests have invalid tokens; delaying the responses to further attempts", "address", address.Addr().String())
	}
	if delay == 0 {
		return
	}
	select {
	case <-time.After(delay):
	case <-disconnected:
	case <-stopping:
	}
}

// ClientNetwork returns the prefix used as the key for per-address limits: the address itself for
// IPv4, and its /64 network for IPv6. Providers assign at least a /64 to each customer. If single
// IPv6 addresses were limited, a customer could evade the limit with a new address for every
// connection.
func ClientNetwork(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	prefix, _ := a.Prefix(bits)
	return prefix
}
