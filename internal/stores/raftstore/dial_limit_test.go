package raftstore

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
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
		node := newNodeClient(dialing(network), "b@there:1", maxAnnouncementDials)
		var senders sync.WaitGroup
		for range 100 {
			senders.Go(func() { new(Store).announceTo(node, []byte(`"text"`), announceTimeout) })
		}
		synctest.Wait()
		if got := network.dials.Load(); got != maxAnnouncementDials {
			t.Errorf("100 announcements started %d dials, want %d", got, maxAnnouncementDials)
		}
		node.close()
		senders.Wait()
	})
}

func TestBurstOfForwardedRequestsStartsFewHandshakes(t *testing.T) {
	for name, send := range map[string]func(context.Context, *nodeClient) error{
		"transaction": func(ctx context.Context, node *nodeClient) error {
			return node.postJSON(ctx, transactPath, nil, nil)
		},
		"watch": func(ctx context.Context, node *nodeClient) error {
			_, err := node.Watch(ctx, holdfast.WatchRequest{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				network := new(stalledNetwork)
				node := newNodeClient(dialing(network), "b@there:1", maxForwardingDials)
				defer node.close()
				began := time.Now()
				var senders sync.WaitGroup
				for range 100 {
					senders.Go(func() {
						if err := send(t.Context(), node); err == nil || time.Since(began) > peers.Timeout {
							t.Errorf("got %v after %s, want an error within %s", err, time.Since(began), peers.Timeout)
						}
					})
				}
				synctest.Wait()
				if got := network.dials.Load(); got != maxForwardingDials {
					t.Errorf("100 requests started %d dials, want %d", got, maxForwardingDials)
				}
				senders.Go(func() { node.Check(t.Context(), []string{"k"}) })
				synctest.Wait()
				if got := network.dials.Load(); got != maxForwardingDials+1 {
					t.Errorf("got %d dials, want %d, including one for the WebSocket", got, maxForwardingDials+1)
				}
				senders.Wait()
			})
		})
	}
}

func TestEndedRequestGivesUpItsTurnToDial(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := new(stalledNetwork)
		node := newNodeClient(dialing(network), "b@there:1", 1)
		defer node.close()
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			node.post(ctx, transactPath, nil)
			cancel()
		}
		time.Sleep(2 * peers.Timeout)
		if got := network.dials.Load(); got != 1 {
			t.Errorf("got %d dials, want only that of the first request", got)
		}
	})
}

func TestOpenConnectionsDoNotCountTowardDialLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		follower := w.nodes[(w.leader().index+1)%3].running()
		ctx, cancel := context.WithCancel(t.Context())
		var watchers sync.WaitGroup
		for range 3 * maxForwardingDials {
			watchers.Go(func() {
				if _, err := follower.Watch(ctx, holdfast.WatchRequest{}); err != nil {
					t.Error(err)
				}
			})
		}
		watchers.Wait()
		cancel()
		w.end()
	})
}

func TestLateReleaseWaitsForItsTurnAndSparesHoldsRenewedMeanwhile(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		node := w.leader()
		leader, follower := node.running(), w.nodes[(node.index+1)%3].running()
		ctx := t.Context()
		grant, err := leader.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a", "b"), Exp: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for range maxBackgroundCalls {
			follower.backgroundCalls <- struct{}{}
		}
		release := lateRelease{UnlockRequest: holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}}
		var releasing sync.WaitGroup
		releasing.Go(func() { follower.releaseAtLeader(ctx, release, time.Now()) })
		time.Sleep(time.Second)
		if _, err := leader.Extend(ctx, holdfast.ExtendRequest{UID: "u", Tokens: grant.Tokens[:1], Exp: time.Minute}); err != nil {
			t.Errorf("renewal before the release has its turn: %v", err)
		}
		time.Sleep(time.Second)
		<-follower.backgroundCalls
		releasing.Wait()
		page, err := leader.List(ctx, holdfast.ListRequest{UID: "u"})
		if err != nil || len(page.Locks) != 1 || page.Locks[0].Key != "a" {
			t.Errorf("u holds %+v, %v; want only the renewed key a", page.Locks, err)
		}
		w.end()
	})
}
