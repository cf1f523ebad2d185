package client_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
	"holdfast/internal/test/memnet"
)

// faultyNode is a node whose new calls can be delayed or rejected.
type faultyNode struct {
	storeapi.Store
	fault atomic.Pointer[nodeFault]
}

type nodeFault struct {
	delay time.Duration
	err   error
}

// noLeader is how a node behaves when it is cut off from its cluster.
var noLeader = &nodeFault{3 * time.Second, holdfast.Unavailable(nil, "there is no leader at the moment")}

func (n *faultyNode) admit(ctx context.Context) error {
	fault := n.fault.Load()
	if fault == nil {
		return nil
	}
	timing.Sleep(ctx, fault.delay)
	return fault.err
}

func (n *faultyNode) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	if err := n.admit(ctx); err != nil {
		return holdfast.Extension{}, err
	}
	return n.Store.Extend(ctx, req)
}

func (n *faultyNode) Check(ctx context.Context, keys []string) (bool, error) {
	if err := n.admit(ctx); err != nil {
		return false, err
	}
	return n.Store.Check(ctx, keys)
}

// behindBalancer gives w.client one address, which leads to the returned node. After a call of
// markDown, new connections reach a healthy node instead.
func (w *world) behindBalancer(options client.Options) (node *faultyNode, markDown func()) {
	node = &faultyNode{Store: w.store}
	w.network.serve(w.t, "faulty", node)
	var down atomic.Bool
	transport := w.network.transport(w.t)
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		if down.Load() {
			return w.network.dial(ctx, network, "one:80")
		}
		return w.network.dial(ctx, network, "faulty:80")
	}
	options.Transport = transport
	w.client = connectWith(w.t, options, "balancer")
	return node, func() { down.Store(true) }
}

func overStreamAndHTTP(t *testing.T, run func(t *testing.T, w *world, plain bool)) {
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprint("plain=", plain), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) { run(t, w, plain) })
		})
	}
}

// With the shorter TTL, a renewal times out before the node rejects it.
func TestOwnerWithOneAddressLeavesIsolatedNode(t *testing.T) {
	for _, ttl := range []time.Duration{10 * time.Second, 20 * time.Second} {
		overStreamAndHTTP(t, func(t *testing.T, w *world, plain bool) {
			node, markDown := w.behindBalancer(client.Options{Plain: plain})
			held := w.hold(client.Exp(ttl))
			node.fault.Store(noLeader)
			markDown()
			time.Sleep(3 * ttl)
			w.wantHeld(held)
			if total, open := w.network.connections(), w.network.open(); total != 2 || open != 1 {
				t.Errorf("TTL %v: %d of %d connections are open, want 1 of 2", ttl, open, total)
			}
		})
	}
}

func TestReconnectLeavesWaiterOnItsConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		node, markDown := w.behindBalancer(client.Options{})
		time.AfterFunc(time.Second, func() {
			node.fault.Store(noLeader)
			markDown()
			if _, err := w.client.Check(t.Context(), []string{"x"}); err != nil || w.network.open() != 2 {
				t.Errorf("got %v with %d open connections, want success with 2", err, w.network.open())
			}
		})
		w.waitBehind(20 * time.Second)
		// The in-memory connection has no buffer, so a pong can block the close frame for a second.
		time.Sleep(2 * time.Second)
		if open := w.network.open(); open != 1 {
			t.Errorf("%d connections are open after the wait, want 1", open)
		}
	})
}

// The old stream closes after the grant, so the lock has to move to the new stream.
func TestBoundLockThatIsGrantedAfterAReconnectSurvives(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		node, markDown := w.behindBalancer(client.Options{})
		if _, err := w.store.Lock(t.Context(), holdfast.LockRequest{UID: "other", Keys: holdfast.Keys("x"), Exp: 3 * time.Second}); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(500*time.Millisecond, func() {
			node.fault.Store(&nodeFault{0, noLeader.err})
			markDown()
			if _, err := w.client.Check(t.Context(), []string{"x"}); err != nil {
				t.Error(err)
			}
		})
		held := w.hold(client.Bind(), client.Exp(time.Hour))
		time.Sleep(time.Minute)
		w.wantHeld(held)
	})
}

func TestReconnectsDuringAnOutageAreLimited(t *testing.T) {
	overStreamAndHTTP(t, func(t *testing.T, w *world, plain bool) {
		node, _ := w.behindBalancer(client.Options{Plain: plain, Patience: -1})
		node.fault.Store(&nodeFault{100 * time.Millisecond, noLeader.err})
		for range 300 {
			if _, err := w.client.Check(t.Context(), []string{"x"}); err == nil {
				t.Fatal("a call succeeded during the outage")
			}
		}
		if got := w.network.connections(); got != 7 {
			t.Errorf("got %d connections in 30 s, want the first and one each after 0, 1, 3, 7, 15 and 23 s", got)
		}
	})
}

// An election can end between a renewal's timeout and its retry.
func TestLateResponsePreventsReconnect(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		node, _ := w.behindBalancer(client.Options{})
		held := w.hold(client.Exp(10 * time.Second))
		node.fault.Store(&nodeFault{delay: 2200 * time.Millisecond})
		time.Sleep(4 * time.Second)
		node.fault.Store(nil)
		time.Sleep(time.Minute)
		w.wantHeld(held)
		if got := w.network.connections(); got != 1 {
			t.Errorf("got %d connections, want 1", got)
		}
	})
}

func TestOwnerReturnsToItsStreamIfHandshakesHang(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		node, markDown := w.behindBalancer(client.Options{})
		held := w.hold(client.Exp(10 * time.Second))
		node.fault.Store(&nodeFault{delay: 3 * time.Second})
		w.network.standStill("one")
		markDown()
		time.Sleep(4 * time.Second)
		node.fault.Store(nil)
		time.Sleep(time.Minute)
		w.wantHeld(held)
	})
}

// A load balancer that is draining or full still serves its existing connections.
func TestClientUsesItsOldStreamIfItGetsNoNewOne(t *testing.T) {
	for name, breakNewConnections := range map[string]func(w *world){
		"refused": func(w *world) { delete(w.network.listeners, "one:80") },
		"hanging": func(w *world) { w.network.standStill("one") },
		"rejected": func(w *world) {
			l := memnet.Listen("one")
			w.network.listeners["one:80"] = l
			proxy := &http.Server{Handler: http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
				response.WriteHeader(http.StatusServiceUnavailable)
			})}
			go proxy.Serve(l)
			w.t.Cleanup(func() { proxy.Close() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				breakNewConnections(w)
				node, markDown := w.behindBalancer(client.Options{})
				held := w.hold(client.Exp(10 * time.Second))
				node.fault.Store(&nodeFault{0, noLeader.err})
				markDown()
				time.Sleep(4 * time.Second)
				node.fault.Store(nil)
				time.Sleep(time.Minute)
				w.wantHeld(held)
			})
		})
	}
}

func TestFailedReconnectDoesNotDelayTheNextOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		node, markDown := w.behindBalancer(client.Options{Patience: -1})
		w.hold(client.Exp(time.Hour))
		markDown()
		check := func(fault *nodeFault) error {
			node.fault.Store(fault)
			_, err := w.client.Check(t.Context(), []string{"x"})
			return err
		}
		w.network.standStill("one")
		if first, second := check(noLeader), check(nil); first == nil || second != nil {
			t.Fatalf("got %v and %v, want a failure and then a success on the old stream", first, second)
		}
		w.network.standStill("")
		time.Sleep(time.Minute)
		if first, second := check(noLeader), check(noLeader); first == nil || second != nil {
			t.Errorf("got %v and %v, want a failure and then a success on a new stream", first, second)
		}
	})
}

func TestClientKeepsItsStream(t *testing.T) {
	for name, test := range map[string]struct {
		fault  *nodeFault
		option client.Option
	}{
		"busy server": {&nodeFault{0, &holdfast.Error{Code: holdfast.CodeLimit, Message: "busy", Busy: true}}, client.Exp(10 * time.Second)},
		"slow server": {&nodeFault{3 * time.Second, nil}, client.Exp(10 * time.Second)},
		"bound lock":  {&nodeFault{0, noLeader.err}, client.Bind()},
	} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			node, _ := w.behindBalancer(client.Options{})
			w.hold(test.option, client.UntilUnlock())
			node.fault.Store(test.fault)
			for range 7 {
				time.Sleep(time.Second)
				if _, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("y")}); err != nil {
					t.Fatal(err)
				}
			}
			node.fault.Store(nil)
			if got := w.network.connections(); got != 1 {
				t.Errorf("%s: got %d connections, want 1", name, got)
			}
			time.Sleep(test.fault.delay)
		})
	}
}
