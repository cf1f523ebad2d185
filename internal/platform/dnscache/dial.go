package dnscache

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// fallbackDelay is how long a connection attempt runs before the name's next address is tried too.
// A net.Dialer has the same delay between IPv6 and IPv4.
const fallbackDelay = 300 * time.Millisecond

// DialContext is like [net.Dialer.DialContext], but resolves the host name through the cache.
func (c *Cache) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	connect := c.Connect
	if connect == nil {
		connect = new(net.Dialer).DialContext
	}
	name, port, err := net.SplitHostPort(address)
	if err != nil || name == "" || isIP(name) {
		return connect(ctx, network, address)
	}
	l := c.start(name)
	addresses, err := l.await(ctx, name)
	if len(addresses) == 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Err: cmp.Or[error](err, &net.DNSError{Name: name, Err: "no addresses"})}
	}
	return l.dialAny(ctx, addresses, func(ctx context.Context, ip string) (net.Conn, error) {
		return connect(ctx, network, net.JoinHostPort(ip, port))
	})
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// dialAny dials the addresses in order, and returns the first connection that succeeds or else the
// first error. The addresses may be outdated, so it also dials any others that l finds meanwhile.
func (l *lookup) dialAny(ctx context.Context, addresses []string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	attempt := func(ip string) {
		conn, err := dial(ctx, ip)
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(addresses); {
		if started < len(addresses) {
			go attempt(addresses[started])
			started++
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			firstErr = cmp.Or(firstErr, r.err)
			failed++
		case <-time.After(fallbackDelay):
		}
		addresses = l.appendFound(addresses)
	}
	return nil, firstErr
}

// appendFound returns known, followed by the other addresses that l has found so far.
func (l *lookup) appendFound(known []string) []string {
	if !l.finished() {
		return known
	}
	for _, ip := range l.addresses {
		if !slices.Contains(known, ip) {
			known = append(slices.Clip(known), ip) // other callers share the original slice
		}
	}
	return known
}
