package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
)

// ignoresUpgrades is a transport that never responds to an upgrade, like some proxies.
type ignoresUpgrades struct{ http.RoundTripper }

func (m ignoresUpgrades) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/stream" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return m.RoundTripper.RoundTrip(r)
}

// The client tries to open a stream in the background, so that extensions do not wait for it.
func TestHoldSurvivesAProxyThatIgnoresUpgrades(t *testing.T) {
	for _, exp := range []time.Duration{time.Second, 3 * time.Second, 10 * time.Second, time.Minute} {
		t.Run(fmt.Sprint(exp), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				transport := &http.Transport{DialContext: w.network.dial}
				t.Cleanup(transport.CloseIdleConnections)
				w.client = connectWith(t, client.Options{Transport: ignoresUpgrades{transport}}, "one")
				held := w.hold(client.Exp(exp))
				for range 2000 {
					time.Sleep(exp / 20)
					w.wantHeld(held)
					if left := held.Left(); left < exp/2 {
						t.Fatalf("only %v left", left)
					}
				}
			})
		})
	}
}

// ignoresNextUpgrade leaves one upgrade hanging, as if a load balancer had sent that connection to
// a dead server.
type ignoresNextUpgrade struct {
	http.RoundTripper
	next atomic.Bool
}

func (s *ignoresNextUpgrade) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/stream" && s.next.Swap(false) {
		return ignoresUpgrades{}.RoundTrip(r)
	}
	return s.RoundTripper.RoundTrip(r)
}

// withStuckUpgrade runs a test with a hold whose client has lost its connections, and whose next
// upgrade gets no response.
func withStuckUpgrade(t *testing.T, exp time.Duration, run func(w *world, held *client.Held)) {
	t.Helper()
	inVirtualTime(t, func(t *testing.T, w *world) {
		var mu sync.Mutex
		var conns []net.Conn
		transport := &http.Transport{}
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := w.network.dial(ctx, network, address)
			mu.Lock()
			defer mu.Unlock()
			conns = append(conns, conn)
			return conn, err
		}
		t.Cleanup(transport.CloseIdleConnections)
		proxy := &ignoresNextUpgrade{RoundTripper: transport}
		w.client = connectWith(t, client.Options{Transport: proxy}, "one")
		held := w.hold(client.Exp(exp))
		synctest.Wait()
		proxy.next.Store(true)
		for _, conn := range conns {
			conn.Close()
		}
		run(w, held)
		if proxy.next.Load() {
			t.Error("no upgrade was ignored")
		}
	})
}

func TestHoldSurvivesAStuckUpgrade(t *testing.T) {
	for _, exp := range []time.Duration{time.Second, 3 * time.Second, 10 * time.Second} {
		withStuckUpgrade(t, exp, func(w *world, held *client.Held) {
			for range 100 {
				time.Sleep(exp / 20)
				w.wantHeld(held)
				if left := held.Left(); left < 7*exp/30 { // when holdfast run ends its command
					w.t.Fatalf("exp %v: only %v left", exp, left)
				}
			}
		})
	}
}

func TestUnlockSucceedsDespiteAStuckUpgrade(t *testing.T) {
	withStuckUpgrade(t, time.Hour, func(w *world, held *client.Held) {
		over, cancel := context.WithCancel(w.t.Context())
		cancel()
		if err := held.Unlock(over); err != nil || w.holder() != "" {
			w.t.Errorf("unlock: %v; %q holds the key", err, w.holder())
		}
	})
}

// A stream that is opened after Close would never be closed.
func TestNoStreamIsOpenedAfterClose(t *testing.T) {
	c, count := connectCounted(t, serve(t, store(t)))
	held, err := c.Hold(t.Context(), holdfast.Keys("x"))
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	if err := held.Unlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(held.Err(), client.ErrUnlocked) {
		t.Errorf("the hold: %v", held.Err())
	}
	if n := count.streams.Load(); n != 1 {
		t.Errorf("%d streams were opened", n)
	}
}

// closing closes a client after an upgrade has succeeded, and before the client knows it.
type closing struct {
	http.RoundTripper
	client *client.Client
}

func (c *closing) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.RoundTripper.RoundTrip(r)
	if r.URL.Path == "/stream" {
		c.client.Close()
	}
	return response, err
}

// counting is a connection that counts as open until it is closed.
type counting struct {
	net.Conn
	open *atomic.Int64
	once sync.Once
}

func (c *counting) Close() error {
	c.once.Do(func() { c.open.Add(-1) })
	return c.Conn.Close()
}

func TestStreamThatOpensDuringCloseIsClosed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		var open atomic.Int64
		transport := &http.Transport{}
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := w.network.dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			open.Add(1)
			return &counting{Conn: conn, open: &open}, nil
		}
		during := &closing{RoundTripper: transport}
		w.client = connectWith(t, client.Options{Transport: during}, "one")
		during.client = w.client
		if err := pair(t.Context(), w.client, 1); err != nil {
			t.Error(err)
		}
		transport.CloseIdleConnections()
		synctest.Wait()
		if n := open.Load(); n != 0 {
			t.Errorf("%d connections are open", n)
		}
	})
}
