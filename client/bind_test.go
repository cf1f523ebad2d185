package client_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

func TestBoundHoldEndsWhenItsProcessDies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		transport := w.network.transport(t)
		dialer := &trackingDialer{dialNext: w.network.dial}
		transport.DialContext = dialer.dial
		w.client = connectWith(t, client.Options{Transport: transport}, "one")
		held := w.hold(client.Bind(), client.Exp(time.Hour))
		// The next connection extends the hold.
		dialer.closeAll()
		if err := w.client.Do(t.Context(), holdfast.Keys("y"), func(context.Context, []holdfast.Token) error { return nil }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.wantHeld(held)
		// From here on the client can extend nothing, as if the process had died.
		dialer.refuse.Store(true)
		dialer.closeAll()
		begin := time.Now()
		for w.holder() != "" && time.Since(begin) < time.Minute {
			time.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(begin); took > 10*time.Second {
			t.Errorf("the key was held for another %v", took)
		}
		// The client has noticed that before.
		if err := held.Err(); !errors.Is(err, client.ErrLost) {
			t.Errorf("the hold: %v", err)
		}
		dialer.refuse.Store(false)
	})
}

// refusesStream is a transport that rejects WebSocket upgrades to one host, as a proxy may.
type refusesStream struct {
	http.RoundTripper
	host string
}

func (s refusesStream) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/stream" && r.URL.Host == s.host {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody, Header: http.Header{}}, nil
	}
	return s.RoundTripper.RoundTrip(r)
}

// The server to which a hold was bound may be slow to notice the lost connection. It releases the
// hold unless a renewal arrives within the grace period, so the client must keep renewing at the
// same rate even without a stream.
func TestBoundHoldIsExtendedWithoutStream(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.network.serve(t, "two", w.store)
		w.client = connectWith(t, client.Options{Transport: refusesStream{w.network.transport(t), "two"}}, "one", "two")
		held := w.hold(client.Bind(), client.Exp(time.Hour))
		time.Sleep(time.Minute)
		w.network.sever()
		for range 60 {
			time.Sleep(time.Second)
			w.wantHeld(held)
		}
	})
}

// mayRefuseStream is a transport that rejects WebSocket upgrades while its flag is set.
type mayRefuseStream struct {
	http.RoundTripper
	refuse atomic.Bool
}

func (s *mayRefuseStream) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/stream" && s.refuse.Load() {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody, Header: http.Header{}}, nil
	}
	return s.RoundTripper.RoundTrip(r)
}

// wantNoStaleHold fails the test if the client still uses the hold after it has ended on
// the server.
func (w *world) wantNoStaleHold(held *client.Held, d time.Duration) {
	w.t.Helper()
	for range d / time.Second {
		time.Sleep(time.Second)
		if held.Err() == nil && w.holder() != held.UID() {
			w.t.Fatalf("the hold has ended on the server, but the client uses it for another %v", held.Left())
		}
	}
}

// A client relies on the full TTL of a hold that was granted without a stream. If a renewal bound
// the hold and its response was lost, the hold could end much sooner.
func TestExtensionDoesNotBindHold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		proxy := &mayRefuseStream{RoundTripper: w.network.transport(t)}
		proxy.refuse.Store(true)
		w.client = connectWith(t, client.Options{Transport: proxy}, "one")
		held := w.hold(client.Bind(), client.Exp(time.Hour))
		proxy.refuse.Store(false)
		w.network.slow(time.Second)
		time.Sleep(20*time.Minute + 1500*time.Millisecond) // the stream is open, and the renewal has no response yet
		w.network.setCut(true)
		w.wantNoStaleHold(held, time.Hour)
		if held.Err() == nil {
			t.Error("the hold has not ended although no server answers")
		}
		w.network.setCut(false)
	})
}

// hidesClose is a connection whose other side does not learn that it was closed.
type hidesClose struct{ net.Conn }

func (hidesClose) Close() error { return nil }

// The first request may have bound the hold to a connection that was lost before the response. The
// client cannot rely on that hold's TTL, so it requests a new hold.
func TestHoldBoundByLostRequestIsReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.network.serve(t, "two", w.store)
		transport := &http.Transport{}
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := w.network.dial(ctx, network, address)
			if err == nil {
				t.Cleanup(func() { conn.Close() })
				conn = hidesClose{conn}
			}
			return conn, err
		}
		o := &observer{}
		w.client = connectWith(t, client.Options{Transport: refusesStream{transport, "two"}, Observer: o}, "one", "two")
		if _, err := w.client.Check(t.Context(), []string{"x"}); err != nil { // opens the stream
			t.Fatal(err)
		}
		w.network.slow(2 * time.Millisecond)
		time.AfterFunc(time.Millisecond, w.network.sever)
		held := w.hold(client.Bind(), client.Exp(time.Hour))
		w.wantNoStaleHold(held, 10*time.Minute)
		w.wantHeld(held)
		if events := o.take(); events != "granted" {
			t.Errorf("events: %s; want only the grant that the caller got", events)
		}
	})
}

// trackingDialer can close the connections that it has made.
type trackingDialer struct {
	dialNext func(ctx context.Context, network, address string) (net.Conn, error)

	mu     sync.Mutex
	conns  []net.Conn
	refuse atomic.Bool
}

func (c *trackingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if c.refuse.Load() {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("connection refused")}
	}
	conn, err := c.dialNext(ctx, network, address)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

func (c *trackingDialer) closeAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		conn.Close()
	}
	c.conns = nil
}
