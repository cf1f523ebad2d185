package client_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/memnet"
)

// balancer sends the next connections to given servers, and all later ones to the server "one".
type balancer struct {
	mu    sync.Mutex
	next  []string
	dials []time.Time // since the last call of route
}

// withBalancer connects w.client through a balancer. Besides "one", the balancer can choose
// "faulty", which is the returned node and gets the first connection, and "cut-off", which rejects
// WebSockets but serves checks over HTTP.
func (w *world) withBalancer(options client.Options) (*balancer, *faultyNode) {
	node := &faultyNode{Store: w.store}
	w.network.serve(w.t, "faulty", node)
	l := memnet.Listen("cut-off")
	w.network.listeners["cut-off:80"] = l
	server := &http.Server{Handler: http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/check" {
			io.WriteString(response, `{"locked":false}`)
			return
		}
		response.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(response, `{"message":"there is no leader","error":"unavailable"}`)
	})}
	go server.Serve(l)
	w.t.Cleanup(func() { server.Close() })

	b := &balancer{next: []string{"faulty"}}
	transport := w.network.transport(w.t)
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return w.network.dial(ctx, network, b.choose()+":80")
	}
	options.Transport = transport
	w.client = connectWith(w.t, options, "balancer")
	return b, node
}

func (b *balancer) choose() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dials = append(b.dials, time.Now())
	if len(b.next) == 0 {
		return "one"
	}
	host := b.next[0]
	b.next = b.next[1:]
	return host
}

// route sends the next count connections to host.
func (b *balancer) route(count int, host string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next, b.dials = slices.Repeat([]string{host}, count), nil
}

// wantDials checks when connections were opened, in milliseconds after began.
func (b *balancer) wantDials(t *testing.T, began time.Time, want ...int64) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	var got []int64
	for _, at := range b.dials {
		got = append(got, at.Sub(began).Milliseconds())
	}
	if !slices.Equal(got, want) {
		t.Errorf("got new connections after %v ms, want %v", got, want)
	}
}

// check makes one call, and returns how long it took.
func (w *world) check() time.Duration {
	w.t.Helper()
	began := time.Now()
	if _, err := w.client.Check(w.t.Context(), []string{"x"}); err != nil {
		w.t.Fatal(err)
	}
	return time.Since(began)
}

func TestOwnerSurvivesSevenConnectionsToASilentNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		b, _ := w.withBalancer(client.Options{})
		held := w.hold()
		renewal := time.Now().Add(10 * time.Second / 3)
		w.network.standStill("faulty")
		b.route(7, "faulty")
		time.Sleep(time.Until(renewal) + 5100*time.Millisecond)
		if open := w.network.open(); open != 2 {
			t.Errorf("%d connections are open during the race, want the stream and one handshake", open)
		}
		time.Sleep(time.Minute)
		w.wantHeld(held)
		b.wantDials(t, renewal, 1000, 2000, 3000, 3500, 4000, 4400, 4800, 5200)
		if open := w.network.open(); open != 1 {
			t.Errorf("%d connections are open after the race, want 1", open)
		}
	})
}

func TestOwnerSurvivesSixConnectionsToACutOffNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		b, node := w.withBalancer(client.Options{})
		held := w.hold()
		node.fault.Store(noLeader)
		b.route(6, "cut-off")
		time.Sleep(time.Minute)
		w.wantHeld(held)
	})
}

// A stopping server rejects WebSockets too, and may exit before a race would end.
func TestCallWithoutWaitDoesNotAwaitARaceAfterARejection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		b, _ := w.withBalancer(client.Options{})
		b.route(100, "cut-off")
		if took := w.check(); took != 0 {
			t.Errorf("the call took %v, want no delay", took)
		}
	})
}

func TestCallWithoutPatienceMovesToTheWinner(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.withBalancer(client.Options{Patience: -1})
		w.check()
		w.network.standStill("faulty")
		if took := w.check(); took > 1500*time.Millisecond {
			t.Errorf("the call took %v, want at most 1.5s", took)
		}
	})
}

func TestRaceSkipsSilentServersOfAList(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.network.serve(t, "two", w.store)
		w.network.serve(t, "three", w.store)
		w.client = w.network.client(t, "one", "two", "three")
		w.check()
		time.Sleep(time.Second)
		w.network.sever()
		w.network.standStill("two")
		before := w.network.connections()
		took := w.check()
		if opened := w.network.connections() - before; took != 2*time.Second || opened != 2 {
			t.Errorf("the call took %v and %d connections, want 2s and one for each other server", took, opened)
		}
	})
}

func TestNoRaceFollowsALostOneImmediately(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.check()
		w.network.setCut(true)
		time.AfterFunc(6*time.Second, func() { w.network.setCut(false) })
		w.check()
		time.Sleep(2 * time.Second)
		w.hold(client.Exp(time.Hour)) // opens a stream
		w.network.sever()
		if took := w.check(); took < 5*time.Second {
			t.Errorf("the call took %v during the pause, want its timeout of 5s", took)
		}
		time.Sleep(20 * time.Second)
		w.network.sever()
		if took := w.check(); took > 1500*time.Millisecond {
			t.Errorf("the call took %v after the pause, want at most 1.5s", took)
		}
	})
}

func TestRacesEndOnASlowLinkAndResumeOnAFastOne(t *testing.T) {
	for _, waits := range []bool{false, true} {
		t.Run(fmt.Sprint("waits=", waits), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				if waits {
					done := make(chan struct{})
					defer func() { <-done }()
					go func() {
						defer close(done)
						w.waitBehind(2 * time.Minute)
					}()
				} else {
					held := w.hold()
					defer w.wantHeld(held)
				}
				time.Sleep(time.Second)
				w.network.setLatency(1200 * time.Millisecond)
				time.Sleep(time.Minute)
				if extra := w.network.connections() - 1; extra > 2 {
					t.Errorf("got %d extra connections, want at most 2", extra)
				}
				w.network.setLatency(0)
				time.Sleep(10900 * time.Millisecond)
				w.network.sever()
				if took := w.check(); took >= 1500*time.Millisecond {
					t.Errorf("the failover took %v, want less than 1.5s", took)
				}
			})
		})
	}
}

// The race is won just before the renewal's timeout, so the resent renewal times out too.
func TestResentRenewalDoesNotDiscreditTheWinner(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.withBalancer(client.Options{})
		held := w.hold()
		w.network.standStill("faulty")
		w.network.setLatency(900 * time.Millisecond)
		time.Sleep(time.Minute)
		w.wantHeld(held)
		if total := w.network.connections(); total != 2 {
			t.Errorf("got %d connections, want the first and the winner", total)
		}
	})
}

// A cut-off node responds to pings, and the stream of a bound lock is never retired.
func TestBoundLockSurvivesACutOffNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		_, node := w.withBalancer(client.Options{})
		held := w.hold(client.Bind())
		node.fault.Store(noLeader)
		time.Sleep(time.Minute)
		w.wantHeld(held)
		node.fault.Store(nil)
		time.Sleep(noLeader.delay)
	})
}

// A stream has room for 4,096 calls, which the retries of these renewals exceed.
func TestRenewalsBeyondAFullStreamShareItsRace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		b, _ := w.withBalancer(client.Options{})
		var holds []*client.Held
		for i := range 2200 {
			held, err := w.client.Hold(t.Context(), holdfast.Keys(fmt.Sprint(i)))
			if err != nil {
				t.Fatal(err)
			}
			defer held.Unlock(t.Context())
			holds = append(holds, held)
		}
		w.network.standStill("faulty")
		b.route(5, "faulty")
		time.Sleep(10 * time.Second)
		if total := w.network.connections(); total != 7 {
			t.Errorf("got %d connections, want the first, five to the silent node and the winner", total)
		}
		for _, held := range holds {
			if err := held.Err(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
