package rpc

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// The second address is unreachable, like the AAAA record of a load balancer on a host without IPv6.
func TestNameWithSeveralAddressesGetsNewConnections(t *testing.T) {
	withAddresses(t, "10.0.0.1 10.0.0.2", func(t *testing.T, c *cluster) {
		var dials atomic.Int32
		c.serve("10.0.0.1", func(w http.ResponseWriter, r *http.Request) {
			if dials.Load() == 1 {
				noLeader(w, r)
				return
			}
			w.Write([]byte(`{"locked":false}`))
		})
		caller := c.caller(5 * time.Second)
		caller.transports[0].DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := c.dial(ctx, network, address)
			if err == nil {
				dials.Add(1)
			}
			return conn, err
		}
		if _, err := c.check(caller); err != nil {
			t.Errorf("got %v, want success on the second connection", err)
		}
	})
}

// A node that is starting responds to pings, but rejects WebSockets.
func TestWaitingLockSkipsAnAddressThatRejectsItsStream(t *testing.T) {
	withAddresses(t, "10.0.0.1 10.0.0.2", func(t *testing.T, c *cluster) {
		c.serve("10.0.0.1", noLeader)
		c.serve("10.0.0.2", func(w http.ResponseWriter, _ *http.Request) {
			w.Write([]byte(`{"tokens":[{"key":"x","version":7}]}`))
		})
		caller := c.caller(DefaultTimeout)
		caller.options.Plain = false
		defer caller.Close()
		call := &Call{Op: wire.OpLock, Lock: holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x"), Wait: time.Minute}}
		began := time.Now()
		if _, err := caller.Do(t.Context(), call); err != nil || time.Since(began) > 0 {
			t.Errorf("got %v after %v, want success without a delay", err, time.Since(began))
		}
	})
}
