package raftstore

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/bubble"
)

// stalledNetwork counts dials, none of which completes.
type stalledNetwork struct {
	peers.Network
	dials atomic.Int64
}

func (n *stalledNetwork) Dial(ctx context.Context, _ string) (net.Conn, error) {
	n.dials.Add(1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestBurstOfAnnouncementsStartsFewHandshakes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := new(stalledNetwork)
		node := newNodeClient(dialing(network), "b@there:1")
		node.limitDials(maxAnnouncementDials)
		var senders sync.WaitGroup
		for range 100 {
			senders.Go(func() { new(Store).announceTo(node, []byte(`"text"`)) })
		}
		synctest.Wait()
		if got := network.dials.Load(); got != maxAnnouncementDials {
			t.Errorf("100 announcements started %d dials, want %d", got, maxAnnouncementDials)
		}
		node.close()
		senders.Wait()
	})
}
