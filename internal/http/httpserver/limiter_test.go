package httpserver

import (
	"testing"

	"holdfast/internal/test/bubble"
)

func TestLimiterForgetsEndedConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := NewLimiter(3, 2)
		one, _ := c.Acquire("192.0.2.1:1")
		if _, exceeded := c.Acquire("192.0.2.1:2"); exceeded != "" {
			t.Error(exceeded)
		}
		if _, exceeded := c.Acquire("192.0.2.1:3"); exceeded == "" {
			t.Error("a third connection from one address was accepted")
		}
		if _, exceeded := c.Acquire("[::ffff:192.0.2.1]:3"); exceeded == "" {
			t.Error("a third connection from the same address, written as IPv6, was accepted")
		}
		if _, exceeded := c.Acquire("192.0.2.2:1"); exceeded != "" {
			t.Error(exceeded)
		}
		if _, exceeded := c.Acquire("192.0.2.3:1"); exceeded == "" {
			t.Error("a fourth connection was accepted")
		}
		one()
		one() // has no effect
		if c.total != 2 || len(c.perAddress) != 2 {
			t.Errorf("%d connections are counted, by address %v, want 2 from two addresses", c.total, c.perAddress)
		}
		if NewLimiter(0, 0) != nil {
			t.Error("got a limiter without limits, want nil")
		}
	})
}

// A client with an IPv6 network could use a new address for each connection.
func TestIPv6NetworkIsLimitedAsOneAddress(t *testing.T) {
	c := NewLimiter(0, 2)
	enters := func(from string, want bool) (release func()) {
		t.Helper()
		release, exceeded := c.Acquire(from)
		if (exceeded == "") != want {
			t.Errorf("%s: got the refusal %q, want it accepted: %v", from, exceeded, want)
		}
		return release
	}
	enters("[2001:db8:1:2::1]:1000", true)
	release := enters("[2001:db8:1:2:ffff::2%eth0]:1000", true)
	enters("[2001:db8:1:2::3]:1000", false)
	enters("[2001:db8:1:3::3]:1000", true)
	release()
	enters("[2001:db8:1:2::3]:1000", true)
	enters("192.0.2.1:1000", true)
	enters("[::ffff:192.0.2.1]:1000", true)
	enters("192.0.2.1:1001", false)
	enters("192.0.2.2:1000", true)
}
