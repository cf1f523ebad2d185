package peers

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

// droppingNetwork has a node at one address, and drops the packets to all other addresses.
type droppingNetwork struct {
	Network
	reachable string
}

func (n *droppingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address != n.reachable {
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	here, there := net.Pipe()
	go func() {
		defer there.Close()
		if _, err := readLine(there); err == nil {
			io.WriteString(there, "ok\n")
		}
	}()
	return here, nil
}

// portWithMovedPeer returns a port that has discovered node n2 at "discovered:7000".
func portWithMovedPeer(t *testing.T, network Network) *Port {
	p := &Port{cluster: "C", id: "n1", options: Options{Network: network}, closing: t.Context()}
	p.moved.Store("n2", "discovered:7000")
	return p
}

// dialMovedPeer dials node n2, whose address in the log is "logged:7000", and returns how long the
// attempt took.
func dialMovedPeer(p *Port) (time.Duration, error) {
	began := time.Now()
	conn, err := p.Streams().Dial(Address("n2", "logged:7000"), Timeout)
	if err == nil {
		conn.Close()
	}
	return time.Since(began), err
}

func TestDialUsesTheLoggedAddressIfTheDiscoveredOneDropsPackets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := portWithMovedPeer(t, &droppingNetwork{reachable: "logged:7000"})
		if took, err := dialMovedPeer(p); err != nil {
			t.Fatalf("first dial: got %v after %v, want a connection", err, took)
		}
		if took, err := dialMovedPeer(p); err != nil || took != 0 {
			t.Errorf("second dial: got %v after %v, want a connection immediately", err, took)
		}
	})
}

// If all nodes have moved, the discovered addresses are the only ones that work.
func TestDialKeepsTheDiscoveredAddressThroughAnOutage(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := &droppingNetwork{}
		p := portWithMovedPeer(t, network)
		if took, err := dialMovedPeer(p); err == nil || took != Timeout {
			t.Fatalf("during the outage: got %v after %v, want an error after %v", err, took, Timeout)
		}
		network.reachable = "discovered:7000"
		if took, err := dialMovedPeer(p); err != nil || took != 0 {
			t.Errorf("after the outage: got %v after %v, want a connection immediately", err, took)
		}
	})
}
