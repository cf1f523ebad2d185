package client_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/platform/timing"
)

func TestNewClientSkipsFirstServerOnlyIfItIsDead(t *testing.T) {
	for name, test := range map[string]struct {
		connect, response time.Duration // of the first server
		want              string
		limit             time.Duration
	}{
		"healthy": {0, 0, "one", 0},
		"distant": {400 * time.Millisecond, time.Second, "one", 3 * time.Second},
		"dead":    {time.Hour, 0, "two", 500 * time.Millisecond},
		"stalled": {0, time.Hour, "two", 2 * time.Second},
	} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			w.network.serve(t, "two", w.store)
			reach := w.network.transport(t)
			var used string
			c := connectWith(t, client.Options{Plain: true, Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				if ctx := r.Context(); r.URL.Host == "one" {
					timing.Sleep(ctx, test.connect)
					if trace := httptrace.ContextClientTrace(ctx); trace != nil {
						trace.ConnectDone("tcp", "one", ctx.Err())
					}
					timing.Sleep(ctx, test.response)
				}
				if r.URL.Path == "/check" {
					used = r.URL.Host
				}
				return reach.RoundTrip(r)
			})}, "one", "two")
			began := time.Now()
			_, err := c.Check(t.Context(), []string{"x"})
			if took := time.Since(began); err != nil || used != test.want || took > test.limit {
				t.Errorf("%s: %v from %q after %v; want %q within %v", name, err, used, took, test.want, test.limit)
			}
		})
	}
}

// resetCounter is a connection that counts how often it is told to close with a reset.
type resetCounter struct {
	net.Conn
	resets *atomic.Int32
}

func (c resetCounter) SetLinger(seconds int) error {
	if seconds == 0 {
		c.resets.Add(1)
	}
	return nil
}

// withTwoServers runs a test with a client that is connected to the first of two servers, once over
// a stream and once over plain HTTP.
func withTwoServers(t *testing.T, run func(t *testing.T, w *world, resets *atomic.Int32)) {
	for _, plain := range []bool{false, true} {
		t.Run(fmt.Sprint("plain=", plain), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				w.network.serve(t, "two", w.store)
				var resets atomic.Int32
				transport := w.network.transport(t)
				transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := w.network.dial(ctx, network, address)
					if err != nil {
						return nil, err
					}
					return resetCounter{conn, &resets}, nil
				}
				w.client = connectWith(t, client.Options{Transport: transport, Plain: plain}, "one", "two")
				if _, err := w.client.Check(t.Context(), []string{"x"}); err != nil {
					t.Fatal(err)
				}
				run(t, w, &resets)
				w.network.slow(0)
			})
		})
	}
}

// waitBehind lets another owner lock a key for the given time, and waits for it with w.client.
func (w *world) waitBehind(locked time.Duration) {
	w.t.Helper()
	if _, err := w.store.Lock(w.t.Context(), holdfast.LockRequest{UID: "other", Keys: holdfast.Keys("x"), Exp: locked}); err != nil {
		w.t.Fatal(err)
	}
	if _, err := w.client.Lock(w.t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour}); err != nil {
		w.t.Fatal(err)
	}
}

// Queue positions are reserved for 5 s, wherever the failure falls between two pings.
func TestWaiterLeavesDeadServerWithinFourSeconds(t *testing.T) {
	for at := 10100 * time.Millisecond; at < 12*time.Second; at += 450 * time.Millisecond {
		withTwoServers(t, func(t *testing.T, w *world, resets *atomic.Int32) {
			failure := time.Now().Add(at)
			time.AfterFunc(at, func() { w.network.standStill("one") })
			w.waitBehind(at + time.Second)
			if took := time.Since(failure); took > 4*time.Second || resets.Load() != 1 {
				t.Errorf("failed over after %v with %d resets; want at most 4s and one reset", took, resets.Load())
			}
		})
	}
}

func TestWaiterLeavesDeadServerWhileRacesArePaused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.network.serve(t, "two", w.store)
		w.client = w.network.client(t, "one", "two")
		w.check()
		w.network.setCut(true) // the client loses a race
		time.AfterFunc(6*time.Second, func() { w.network.setCut(false) })
		w.check()
		time.Sleep(2 * time.Second)

		const at = 3100 * time.Millisecond
		failure := time.Now().Add(at)
		time.AfterFunc(at, func() { w.network.standStill("one") })
		w.waitBehind(at + time.Second)
		if took := time.Since(failure); took < 2*time.Second || took > 4*time.Second {
			t.Errorf("failed over after %v; want between 2s (no race) and 4s", took)
		}
	})
}

func TestWaiterStaysUnlessAnotherServerIsBetter(t *testing.T) {
	withTwoServers(t, func(t *testing.T, w *world, resets *atomic.Int32) {
		// Both servers become equally slow, so no new connection overtakes a pong.
		time.AfterFunc(10700*time.Millisecond, func() { w.network.setLatency(4 * time.Second) })
		w.waitBehind(25 * time.Second)
		if n := resets.Load(); n != 0 {
			t.Errorf("%d connections were abandoned; want none", n)
		}
	})
}

func TestLockWithoutResponseResetsItsConnection(t *testing.T) {
	withTwoServers(t, func(t *testing.T, w *world, resets *atomic.Int32) {
		w.network.standStill("one")
		_, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x")})
		if err != nil || resets.Load() != 1 {
			t.Errorf("got %v and %d resets; want a grant and one reset", err, resets.Load())
		}
	})
}

func TestWatcherLeavesDeadServerWithinTenSeconds(t *testing.T) {
	withTwoServers(t, func(t *testing.T, w *world, _ *atomic.Int32) {
		events, err := w.client.Watch(t.Context(), holdfast.WatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		failure := time.Now().Add(61 * time.Second)
		time.AfterFunc(time.Until(failure), func() { w.network.standStill("one") })
		for e, err := range events {
			if took := time.Since(failure); err != nil || e.Type != holdfast.EventGap || took < 0 || took > 10*time.Second {
				t.Errorf("got %v, %v after %v; want a gap within 10s", e, err, took)
			}
			break
		}
	})
}
