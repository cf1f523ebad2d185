// Package dnscache keeps connections possible while name servers are slow or down.
//
// A resolver usually waits 5 s for a dead name server before it asks the next one, which is too
// long for a leader election or a lease renewal. A [Cache] still looks a name up for every
// connection, so it follows address changes. It uses the previous result only if the lookup is
// slow or fails.
package dnscache

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// slowLookup is how long a lookup may run before the previous result is used instead.
	slowLookup = 100 * time.Millisecond

	// lookupTimeout limits a lookup, which continues after its callers have stopped waiting.
	lookupTimeout = 30 * time.Second
)

// Cache remembers the last known addresses of host names. It never evicts a name, so it suits only
// a small set of configured names. The zero value is ready to use, and is safe for concurrent use.
type Cache struct {
	// Resolve returns the IP addresses of name. If it is nil, net.DefaultResolver is used.
	Resolve func(ctx context.Context, name string) ([]string, error)

	// Connect connects to an IP address and port. If it is nil, a net.Dialer is used.
	Connect func(ctx context.Context, network, address string) (net.Conn, error)

	mu     sync.Mutex
	latest map[string]*lookup // by name
}

// lookup is one query for a name. All callers that need the name while it runs share it.
type lookup struct {
	began    time.Time
	previous []string      // the addresses that were known when the lookup began
	done     chan struct{} // closed once the fields below are set

	addresses []string
	err       error
}

// LookupHost returns the IP addresses of name. The caller must not modify them.
func (c *Cache) LookupHost(ctx context.Context, name string) ([]string, error) {
	return c.start(name).await(ctx, name)
}

// start returns the running lookup of name, and starts one if there is none.
func (c *Cache) start(name string) *lookup {
	c.mu.Lock()
	defer c.mu.Unlock()
	var previous []string
	if last := c.latest[name]; last != nil {
		if !last.finished() {
			return last
		}
		previous = last.addresses
	}
	if c.latest == nil {
		c.latest = map[string]*lookup{}
	}
	l := &lookup{began: time.Now(), previous: previous, done: make(chan struct{})}
	c.latest[name] = l
	go c.run(l, name)
	return l
}

// run performs l. A failed lookup yields the previous addresses, unless the name no longer exists:
// its addresses may then belong to another host.
func (c *Cache) run(l *lookup, name string) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	resolve := c.Resolve
	if resolve == nil {
		resolve = net.DefaultResolver.LookupHost
	}
	l.addresses, l.err = resolve(ctx, name)
	dnsErr, ok := errors.AsType[*net.DNSError](l.err)
	removed := ok && dnsErr.IsNotFound
	if l.err != nil && !removed && len(l.previous) > 0 {
		l.addresses, l.err = l.previous, nil
	}
}

func (l *lookup) finished() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// await returns the result of the lookup, or the previous addresses if the lookup is slow.
func (l *lookup) await(ctx context.Context, name string) ([]string, error) {
	var slow <-chan time.Time
	if len(l.previous) > 0 {
		slow = time.After(slowLookup - time.Since(l.began))
	}
	select {
	case <-l.done:
		return l.addresses, l.err
	case <-slow:
		return l.previous, nil
	case <-ctx.Done():
		err := ctx.Err()
		return nil, &net.DNSError{Name: name, Err: "no response from a name server", UnwrapErr: err, IsTimeout: err == context.DeadlineExceeded}
	}
}
