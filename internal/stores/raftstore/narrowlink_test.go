package raftstore

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/stores/raftstore/peers"
)

// narrowLink is a network that drops large messages, as a wrong MTU does. TCP keeps retransmitting
// such a message, which blocks everything after it on the connection.
type narrowLink struct {
	peers.TCP
	narrow atomic.Bool
}

func (n *narrowLink) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.TCP.Dial(ctx, address)
	return &narrowConn{Conn: conn, link: n}, err
}

type narrowConn struct {
	net.Conn
	link  *narrowLink
	stuck atomic.Bool
}

func (c *narrowConn) Write(b []byte) (int, error) {
	if c.link.narrow.Load() && len(b) > 1000 {
		c.stuck.Store(true)
	}
	if c.stuck.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestLeaderWhoseEntriesGetLostLetsAnotherLead(t *testing.T) {
	t.Parallel()
	var nodes []*node
	for _, id := range []string{"a", "b", "c"} {
		n := newNode(t, id, t.TempDir(), nodes...)
		n.options.Timeout = 300 * time.Millisecond
		n.options.Node.network = &narrowLink{}
		nodes = append(nodes, n.start())
	}
	awaitVoters(t, nodes...)
	leader, others := leaderOf(t, nodes)
	leader.options.Node.network.(*narrowLink).narrow.Store(true)
	long := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(strings.Repeat("k", 500), strings.Repeat("l", 500), strings.Repeat("m", 500)), Exp: time.Hour}
	eventually(t, func() bool {
		_, err := others[0].Lock(t.Context(), long)
		return err == nil
	})
	if leader.leading.Load() {
		t.Error("the leader whose entries get lost still leads")
	}
}
