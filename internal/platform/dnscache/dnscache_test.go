package dnscache

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

// step is one dial, with the name server's behavior and the expected outcome.
type step struct {
	delay     time.Duration // of the lookup
	addresses string        // the addresses "silent" and "refused" accept no connection
	err       error

	want string // the address of the connection; empty if the dial fails
	took time.Duration
}

type connTo struct {
	net.Conn
	host string
}

func connect(ctx context.Context, _, address string) (net.Conn, error) {
	host := strings.TrimSuffix(address, ":80")
	switch host {
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	case "refused":
		return nil, errors.New("connection refused")
	}
	return connTo{host: host}, nil
}

func TestDialUsesPreviousAddressesOnlyIfDNSFails(t *testing.T) {
	const timeout, slow = 5 * time.Second, 6 * time.Second
	healthy := step{addresses: "a", want: "a"}
	down, removed := &net.DNSError{IsTemporary: true}, &net.DNSError{IsNotFound: true}
	for name, steps := range map[string][]step{
		"address changes":   {healthy, {addresses: "b", want: "b"}},
		"lookups fail":      {healthy, {err: down, want: "a"}, {err: down, want: "a"}},
		"name is removed":   {healthy, {err: removed}, {err: down}},
		"several addresses": {{addresses: "refused silent a b", want: "a", took: fallbackDelay}},
		"address changes while lookups are slow": {
			healthy,
			{delay: slow, addresses: "b", want: "a", took: slowLookup},
			{delay: slow, addresses: "b", want: "b", took: slowLookup},
		},
		"first lookup outlasts the dial": {
			{delay: slow, addresses: "a", took: timeout},
			{delay: slow, addresses: "a", want: "a", took: slowLookup},
		},
		"new address arrives during the dial": {
			{addresses: "silent", took: timeout},
			{delay: 2 * slowLookup, addresses: "b", want: "b", took: slowLookup + fallbackDelay},
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				next := make(chan step, 1)
				cache := Cache{Connect: connect, Resolve: func(context.Context, string) ([]string, error) {
					s := <-next
					time.Sleep(s.delay)
					return strings.Fields(s.addresses), s.err
				}}
				for i, s := range steps {
					next <- s
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					began := time.Now()
					conn, err := cache.DialContext(ctx, "tcp", "locks.test:80")
					cancel()
					got, _ := conn.(connTo)
					if took := time.Since(began); got.host != s.want || took != s.took || (err != nil) != (s.want == "") {
						t.Errorf("dial %d: %q, %v after %v; want %q after %v", i, got.host, err, took, s.want, s.took)
					}
					time.Sleep(time.Minute)
				}
			})
		})
	}
}
