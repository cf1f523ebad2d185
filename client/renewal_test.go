package client_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/client"
	"holdfast/internal/platform/timing"
)

// The stall begins with a renewal. The open connection works again after 3 s, and calls are served
// once the election is over. New connections are slow, because all clients open them at once.
func TestOwnerSurvivesAStallOfAllNodes(t *testing.T) {
	for _, hosts := range [][]string{{"a"}, {"a", "b", "c"}} {
		for _, test := range []struct{ silence, election, handshake time.Duration }{
			{3 * time.Second, 4 * time.Second, 1400 * time.Millisecond},
			{3 * time.Second, 5 * time.Second, time.Hour},
			{5 * time.Second, 5 * time.Second, time.Hour},
			{0, 5 * time.Second, time.Hour},
		} {
			t.Run(fmt.Sprint(hosts, test.silence, test.election, test.handshake), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T, w *world) {
					node := &faultyNode{Store: w.store}
					w.network.serve(t, "node", node)
					var stalled atomic.Bool
					transport := w.network.transport(t)
					transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
						if stalled.Load() && !timing.Sleep(ctx, test.handshake) {
							return nil, ctx.Err()
						}
						return w.network.dial(ctx, network, "node:80")
					}
					w.client = connectWith(t, client.Options{Transport: transport}, hosts...)
					held := w.hold()
					time.Sleep(3300 * time.Millisecond)

					stalled.Store(true)
					w.network.delayResponsesFor(test.silence)
					for left := test.election; left > 0; left -= 100 * time.Millisecond {
						node.fault.Store(&nodeFault{delay: left})
						time.Sleep(100 * time.Millisecond)
					}
					node.fault.Store(nil)
					time.Sleep(20 * time.Second)
					w.wantHeld(held)
					stalled.Store(false)
					time.Sleep(time.Minute) // lets the hanging handshakes time out
				})
			})
		}
	}
}

// The leader, "two", loses power. The renewal at "follower" times out during the election, so the
// client moves on to "two", but the retry succeeds on the stream that is still open.
func TestClientReturnsToTheServerThatRenewedItsLock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		follower := &faultyNode{Store: w.store}
		w.network.serve(t, "follower", follower)
		w.network.serve(t, "two", w.store)
		w.client = w.network.client(t, "follower", "two", "one")
		held := w.hold()
		w.network.standStill("two")
		follower.fault.Store(&nodeFault{delay: 2100 * time.Millisecond})
		time.Sleep(4 * time.Second)
		follower.fault.Store(nil)
		time.Sleep(time.Minute)
		w.wantHeld(held)
		began := time.Now()
		if err := held.Unlock(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("Unlock returned %v after %v, want success without a delay", err, time.Since(began))
		}
	})
}
