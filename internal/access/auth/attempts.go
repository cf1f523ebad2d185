package auth

import (
	"log/slog"
	"net/netip"
	"sync"
	"time"
)

const (
	// attemptsWindow is how long failed attempts are counted. After that, the count begins again.
	attemptsWindow = time.Minute

	// freeAttempts is how many attempts from one address may fail in that time without a
	// delay.
	freeAttempts = 10

	// attemptDelay is the delay of the answer to each further one.
	attemptDelay = time.Second

	// maxAddresses limits the addresses that are counted. All others share one counter.
	maxAddresses = 4096
)

// Attempts counts invalid credentials by address. After many, further refusals are delayed.
// A token of 256 bits cannot be guessed; the delay limits the load from those who try. Valid
// tokens from the same address are not delayed. Attempts is safe for concurrent use, and its
// memory is bounded.
type Attempts struct {
	mu          sync.Mutex
	windowStart time.Time // of the window
	failures    map[netip.Prefix]int
}

// Failed counts a failed attempt, and returns the delay of its answer. first says that it is the
// first one from its address with a delay.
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

// Delay counts a failed attempt from an address with a port, and returns after the delay of its answer, or when gone or stopping is closed.
func (a *Attempts) Delay(from string, log *slog.Logger, disconnected, stopping <-chan struct{}) {
	address, _ := netip.ParseAddrPort(from)
	delay, first := a.Failed(address.Addr(), time.Now())
	if first {
		log.Warn("many requests with wrong tokens; more of them are answered late", "address", address.Addr().String())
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

// ClientNetwork returns the network that limits per address treat as one client. With IPv6 that
// is a network of 64 bits: providers assign at least that much to a customer, who could use
// another address for each connection.
func ClientNetwork(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	prefix, _ := a.Prefix(bits)
	return prefix
}
