package auth

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

func TestManyFailuresAreDelayed(t *testing.T) {
	var a Attempts
	now := time.Unix(0, 0)
	here, there := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	for i := range freeAttempts {
		if delay, first := a.Failed(here, now); delay != 0 || first {
			t.Fatalf("failure %d: got %v, %v, want no delay", i+1, delay, first)
		}
	}
	if delay, first := a.Failed(here, now); delay != attemptDelay || !first {
		t.Errorf("first failure over the limit: got %v, %v, want %v, true", delay, first, attemptDelay)
	}
	if delay, first := a.Failed(here, now); delay != attemptDelay || first {
		t.Errorf("second failure over the limit: got %v, %v, want %v, false", delay, first, attemptDelay)
	}
	if delay, _ := a.Failed(there, now); delay != 0 {
		t.Error("a failure from another address is delayed")
	}
	if delay, _ := a.Failed(here, now.Add(attemptsWindow-1)); delay == 0 {
		t.Error("no delay at the end of the window")
	}
	if delay, _ := a.Failed(here, now.Add(attemptsWindow)); delay != 0 {
		t.Error("still delayed after the window")
	}
}

func TestIPv6NetworkCountsAsOneAddress(t *testing.T) {
	var a Attempts
	for i := range freeAttempts {
		a.Failed(netip.MustParseAddr(fmt.Sprintf("2001:db8:1:2:%x::1%%eth0", i)), time.Unix(0, 0))
	}
	if delay, _ := a.Failed(netip.MustParseAddr("2001:db8:1:2:8000::9"), time.Unix(0, 0)); delay == 0 {
		t.Error("another address of the same network is not delayed")
	}
	if delay, _ := a.Failed(netip.MustParseAddr("2001:db8:1:3::9"), time.Unix(0, 0)); delay != 0 {
		t.Error("another network is delayed")
	}
	for range freeAttempts {
		a.Failed(netip.MustParseAddr("::ffff:192.0.2.1"), time.Unix(0, 0))
	}
	if delay, _ := a.Failed(netip.MustParseAddr("192.0.2.1"), time.Unix(0, 0)); delay == 0 {
		t.Error("the same address, written as IPv4, is not delayed")
	}
}

func TestFailuresOfManyAddressesUseLittleMemory(t *testing.T) {
	var a Attempts
	for i := range 3 * maxAddresses {
		address := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		delay, _ := a.Failed(address, time.Unix(0, 0))
		if beyond := i >= maxAddresses+freeAttempts; (delay != 0) != beyond {
			t.Fatalf("address %d: delay %v, want one: %v", i, delay, beyond)
		}
	}
	if delay, _ := a.Failed(netip.AddrFrom4([4]byte{10, 0, 0, 0}), time.Unix(0, 0)); delay != 0 {
		t.Error("an address that is counted by itself is delayed with the others")
	}
	if len(a.failures) > maxAddresses+1 {
		t.Errorf("%d addresses are kept, want %d at most", len(a.failures), maxAddresses+1)
	}
}
