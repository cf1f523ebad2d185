package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/bubble"
)

// counted counts the requests of a transport. Opening a stream is one.
type counted struct {
	http.RoundTripper
	streams, others atomic.Int64 // pings are not counted
	locks           atomic.Int64 // those of the others that post a lock
	background      sync.WaitGroup
}

// RunInBackground is called by the client. Its withdrawals must end before the server of the test does.
func (c *counted) RunInBackground(tasks func()) { c.background.Go(tasks) }

func (c *counted) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/stream" {
		c.streams.Add(1)
	} else if r.URL.Path != "/ping" {
		c.others.Add(1)
		if r.URL.Path == "/lock" {
			c.locks.Add(1)
		}
	}
	return c.RoundTripper.RoundTrip(r)
}

// connectCounted returns a client whose requests are counted.
func connectCounted(t testing.TB, urls ...string) (*client.Client, *counted) {
	t.Helper()
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	count := &counted{RoundTripper: transport}
	t.Cleanup(count.background.Wait)
	return connectWith(t, client.Options{Transport: count}, urls...), count
}

// pair locks and unlocks the key of goroutine i.
func pair(ctx context.Context, c *client.Client, i int) error {
	uid, key := fmt.Sprintf("u%d", i), fmt.Sprintf("k%d", i)
	grant, err := c.Lock(ctx, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Hour})
	if err != nil {
		return err
	}
	if len(grant.Tokens) != 1 || grant.Tokens[0].Key != key {
		return fmt.Errorf("%s was granted %v", uid, grant)
	}
	keys, err := c.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
	if err == nil && (len(keys) != 1 || keys[0] != key) {
		err = fmt.Errorf("%s unlocked %v", uid, keys)
	}
	return err
}

// together runs do in n goroutines.
func together(t testing.TB, n int, do func(i int) error) {
	t.Helper()
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestCallsShareOneConnection(t *testing.T) {
	c, count := connectCounted(t, serve(t, store(t)))
	together(t, 200, func(i int) error {
		for range 5 {
			if err := pair(t.Context(), c, i); err != nil {
				return err
			}
		}
		return nil
	})
	if count.streams.Load() != 1 || count.others.Load() != 0 {
		t.Errorf("%d streams, %d other requests", count.streams.Load(), count.others.Load())
	}
}

func TestPlainClientOpensNoStream(t *testing.T) {
	count := &counted{RoundTripper: &http.Transport{}}
	defer count.RoundTripper.(*http.Transport).CloseIdleConnections()
	c := connectWith(t, client.Options{Transport: count, Plain: true}, serve(t, store(t)))
	if err := pair(t.Context(), c, 0); err != nil {
		t.Fatal(err)
	}
	if count.streams.Load() != 0 || count.others.Load() != 2 {
		t.Errorf("%d streams, %d other requests", count.streams.Load(), count.others.Load())
	}
}

func TestCallsBeyondTheLimitOpenAnotherStream(t *testing.T) {
	const waiting = 4096 // what a connection carries
	const beyond = 20
	c, count := connectCounted(t, serve(t, store(t)))
	grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	var all sync.WaitGroup
	wait := func(n int) {
		for i := range n {
			all.Go(func() {
				_, err := c.Lock(ctx, holdfast.LockRequest{UID: fmt.Sprint(n, i), Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
				if !errors.Is(err, errCanceled) {
					t.Errorf("got %v", err)
				}
			})
		}
	}
	wantWaiters := func(n int) {
		t.Helper()
		// Limit the time without progress, because a busy machine is slow to queue so many calls.
		previous, changed := 0, time.Now()
		for ; ; time.Sleep(50 * time.Millisecond) {
			lock, err := c.Get(t.Context(), "x")
			if len(lock.Waiters) != previous {
				previous, changed = len(lock.Waiters), time.Now()
			}
			if err != nil || time.Since(changed) > timeout {
				t.Fatalf("%d waiters, %v; want %d", len(lock.Waiters), err, n)
			}
			if len(lock.Waiters) == n {
				return
			}
		}
	}
	wait(waiting)
	wantWaiters(waiting)
	wait(beyond)
	if _, err := c.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Tokens: grant.Tokens}); err != nil {
		t.Error(err)
	}
	wantWaiters(waiting + beyond)
	if count.locks.Load() != 0 || count.streams.Load() < 2 { // a third one replaces one that a busy machine let fall silent
		t.Errorf("%d locks as requests of their own, %d streams", count.locks.Load(), count.streams.Load())
	}
	cancel(errCanceled)
	all.Wait()
	wantWaiters(0)
}

// blocksCheck is a service whose Check blocks until its channel is closed.
type blocksCheck struct {
	storeapi.Store
	answer chan struct{}
}

func (d blocksCheck) Check(context.Context, []string) (bool, error) {
	<-d.answer
	return false, nil
}

// The server still works on calls that their callers have abandoned.
func TestAbandonedCallsCountTowardsTheLimit(t *testing.T) {
	const waiting = 4096 // what a connection carries
	bubble.Test(t, func(t *testing.T) {
		n := newNetwork()
		service := blocksCheck{store(t), make(chan struct{})}
		n.serve(t, "one", service)
		c := n.client(t, "one")
		ctx, cancel := context.WithCancelCause(t.Context())
		var all sync.WaitGroup
		for range waiting {
			all.Go(func() {
				if _, err := c.Check(ctx, []string{"x"}); !errors.Is(err, errCanceled) {
					t.Errorf("got %v", err)
				}
			})
		}
		synctest.Wait()
		cancel(errCanceled)
		all.Wait()
		if err := pair(t.Context(), c, 0); err != nil {
			t.Error(err)
		}
		close(service.answer)
		synctest.Wait()
	})
}

// While the connection is busy, more requests and withdrawals can gather than a server accepts
// in one message.
func TestLongOutboxIsWrittenInSeveralMessages(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNetwork()
		n.serve(t, "one", store(t))
		count := &counted{RoundTripper: n.transport(t)}
		c := connectWith(t, client.Options{Transport: count}, "one")
		if _, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		ask := func(keys ...string) {
			if _, err := c.Check(t.Context(), keys); err != nil {
				t.Error(err)
			}
		}
		busy := func() (release func()) {
			release = n.hold()
			all.Go(func() { ask("y") })
			synctest.Wait() // it is being written
			return release
		}

		release := busy()
		keys := make([]string, 100)
		for i := range keys {
			keys[i] = fmt.Sprintf("%0*d", holdfast.MaxKey, i)
		}
		for range 50 {
			all.Go(func() { ask(keys...) })
		}
		synctest.Wait()
		release()
		all.Wait()

		release = busy()
		ctx, cancel := context.WithCancelCause(t.Context())
		for i := range 2100 {
			all.Go(func() {
				_, err := c.Lock(ctx, holdfast.LockRequest{UID: fmt.Sprint(i), Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
				if !errors.Is(err, errCanceled) {
					t.Errorf("got %v", err)
				}
			})
		}
		synctest.Wait()
		cancel(errCanceled)
		synctest.Wait()
		release()
		all.Wait()
		ask("y")
		if count.streams.Load() != 1 || count.others.Load() != 0 {
			t.Errorf("%d streams, %d other requests", count.streams.Load(), count.others.Load())
		}
	})
}

// proxy stands between a client and a server.
type proxy struct {
	*httputil.ReverseProxy
	refuse   atomic.Int64 // respond to upgrades with this status
	upgrades atomic.Int64
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != "" {
		p.upgrades.Add(1)
		if status := p.refuse.Load(); status != 0 {
			http.Error(w, "no", int(status))
			return
		}
	}
	p.ReverseProxy.ServeHTTP(w, r)
}

func TestProxyThatRefusesTheStream(t *testing.T) {
	for _, status := range []int64{400, 403, 404, 426, 200, 502, 503} {
		t.Run(fmt.Sprint(status), func(t *testing.T) { // one after the other, since suspend changes the clock of all clients
			target, err := url.Parse(serve(t, store(t)))
			if err != nil {
				t.Fatal(err)
			}
			transport := &http.Transport{}
			defer transport.CloseIdleConnections()
			p := &proxy{ReverseProxy: httputil.NewSingleHostReverseProxy(target)}
			p.Transport = transport
			p.refuse.Store(status)
			front := httptest.NewServer(p)
			defer front.Close()
			c := connect(t, front.URL)
			defer c.Close()
			together(t, 20, func(i int) error { return pair(t.Context(), c, i) })
			if n := p.upgrades.Load(); n > 2 {
				t.Errorf("it was asked %d times", n)
			}
			// Later the stream is tried again.
			p.refuse.Store(0)
			before := p.upgrades.Load()
			suspend(time.Minute)
			for end := time.Now().Add(timeout); p.upgrades.Load() == before; {
				if err := pair(t.Context(), c, 0); err != nil || time.Now().After(end) {
					t.Fatalf("the stream is not tried again: %v", err)
				}
			}
			if err := pair(t.Context(), c, 0); err != nil {
				t.Error(err)
			}
		})
	}
}

// Over HTTP/2 there is no upgrade.
func TestTransportWithoutUpgrades(t *testing.T) {
	server := httptest.NewUnstartedServer(api.New(store(t), api.Options{}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	c := connectWith(t, client.Options{Transport: server.Client().Transport}, server.URL)
	together(t, 20, func(i int) error { return pair(t.Context(), c, i) })
}

func TestStreamOverTLS(t *testing.T) {
	server := httptest.NewTLSServer(api.New(store(t), api.Options{}))
	defer server.Close()
	count := &counted{RoundTripper: server.Client().Transport}
	c := connectWith(t, client.Options{Transport: count}, server.URL)
	together(t, 20, func(i int) error { return pair(t.Context(), c, i) })
	if count.others.Load() != 0 {
		t.Errorf("%d other requests", count.others.Load())
	}
	c.Close()
}

// cutter is a TCP proxy that can close all connections.
type cutter struct {
	net.Listener
	to   string
	mu   sync.Mutex
	open []net.Conn
}

func (c *cutter) run() {
	for {
		near, err := c.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", c.to)
		if err != nil {
			near.Close()
			continue
		}
		c.mu.Lock()
		c.open = append(c.open, near, far)
		c.mu.Unlock()
		for _, way := range [][2]net.Conn{{near, far}, {far, near}} {
			go func() {
				io.Copy(way[0], way[1])
				way[0].Close()
				way[1].Close()
			}()
		}
	}
}

func (c *cutter) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.open {
		conn.Close()
	}
	c.open = nil
}

func TestCallsSurviveALostConnection(t *testing.T) {
	state := store(t)
	server, err := url.Parse(serve(t, state))
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	between := &cutter{Listener: listener, to: server.Host}
	go between.run()
	defer between.cut()
	defer listener.Close()
	c := connect(t, "http://"+listener.Addr().String())
	// If a response is lost, the retried unlock returns no keys, so the keys are not compared.
	together(t, 50, func(i int) error {
		uid, key := fmt.Sprintf("u%d", i), fmt.Sprintf("k%d", i)
		last := uint64(0)
		for range 20 {
			grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Hour})
			if err != nil {
				return err
			}
			if grant.Tokens[0].Version <= last {
				return fmt.Errorf("version %d after %d", grant.Tokens[0].Version, last)
			}
			last = grant.Tokens[0].Version
			if i == 0 {
				between.cut()
			}
			if _, err := c.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}); err != nil {
				return err
			}
		}
		return nil
	})
	if page, err := state.List(t.Context(), holdfast.ListRequest{}); err != nil || len(page.Locks) != 0 {
		t.Errorf("left: %v, %v", page, err)
	}
}

// The first call that times out shows that the connection is dead. The other calls do not wait for
// their own timeouts.
func TestSilentStreamIsClosed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNetwork()
		state := store(t)
		n.serve(t, "a", state)
		n.serve(t, "b", state)
		c := n.client(t, "a", "b")
		check(t, c)
		grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		granted := make(chan error, 1)
		go func() {
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
			granted <- err
		}()
		synctest.Wait()
		n.lose()
		began := time.Now()
		if _, err := c.Check(t.Context(), []string{"x"}); err != nil || time.Since(began) > 12*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		synctest.Wait()
		if _, err := state.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}); err != nil {
			t.Fatal(err)
		}
		began = time.Now()
		if err := <-granted; err != nil || time.Since(began) > time.Second {
			t.Errorf("granted after %v: %v", time.Since(began), err)
		}
	})
}

// Otherwise the server could still grant the keys, and no client would know.
func TestLockWithoutAnswerIsWithdrawn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNetwork()
		left := make(chan struct{})
		n.serve(t, "a", unanswered{store(t), left})
		c := connectWith(t, client.Options{Transport: n.transport(t), Patience: -1}, "a")
		rejected := make(chan error, 1)
		go func() {
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Second})
			rejected <- err
		}()
		for range 7 {
			check(t, c) // other calls still succeed
			time.Sleep(time.Second)
		}
		if err := <-rejected; holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Errorf("answer: %v", err)
		}
		select {
		case <-left:
		case <-time.After(time.Second):
			t.Error("the lock request was not withdrawn")
		}
	})
}

// unanswered is a service in which every lock request waits until its client withdraws it.
type unanswered struct {
	storeapi.Store
	left chan struct{}
}

func (s unanswered) Lock(ctx context.Context, _ holdfast.LockRequest) (holdfast.Grant, error) {
	<-ctx.Done()
	close(s.left)
	return holdfast.Grant{}, context.Cause(ctx)
}

func (s unanswered) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

// Only a waiting lock request uses the stream when the network fails. It must still be granted.
func TestIdleStreamIsKeptAliveOrReplaced(t *testing.T) {
	for name, harm := range map[string]func(*network){
		"for a while": func(n *network) {
			n.setCut(true)
			time.AfterFunc(31*time.Second, func() { n.setCut(false) }) // two pings
		},
		"for good": (*network).lose,
	} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, func(t *testing.T) { idleStream(t, harm) }) })
	}
}

func idleStream(t *testing.T, harm func(*network)) {
	n := newNetwork()
	state := store(t)
	n.serve(t, "a", state)
	n.serve(t, "b", state)
	c := connectWith(t, client.Options{Transport: n.transport(t), Patience: time.Minute}, "a", "b")
	grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: 20 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	granted := make(chan error, 1)
	go func() {
		_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: 10 * time.Hour})
		granted <- err
	}()
	time.Sleep(time.Hour) // it is alive all the time
	harm(n)
	time.Sleep(2 * time.Minute)
	if _, err := state.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := <-granted; err != nil || time.Since(began) > time.Second {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}

func TestCloseDoesNotEndPendingCalls(t *testing.T) {
	state := store(t)
	c := connect(t, serve(t, state))
	grant, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	granted := make(chan error, 1)
	go func() {
		_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "v", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		granted <- err
	}()
	for end := time.Now().Add(timeout); ; time.Sleep(time.Millisecond) {
		if lock, err := state.Get(t.Context(), "x"); err != nil || time.Now().After(end) {
			t.Fatal(err)
		} else if len(lock.Waiters) == 1 {
			break
		}
	}
	c.Close()
	// A closed client still works.
	if _, err := c.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}); err != nil {
		t.Fatal(err)
	}
	if err := <-granted; err != nil {
		t.Error(err)
	}
}

func TestStreamClosesIfItsCloseFrameIsBlocked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		if _, err := w.client.Check(t.Context(), []string{"x"}); err != nil {
			t.Fatal(err)
		}
		release := w.network.hold()
		defer release()
		go w.client.Close()
		synctest.Wait()
		// This call hangs if the first one holds a mutex, because waiting for it stops virtual time.
		go w.client.Close()
		time.Sleep(2 * time.Second)
		if open := w.network.open(); open != 0 {
			t.Errorf("%d connections are open 2 s after Close, want 0", open)
		}
	})
}
