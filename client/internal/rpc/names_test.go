package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/memnet"
	"holdfast/internal/wire"
)

// pods imitates three Kubernetes pods behind one host name, in virtual time. Pod 0 starts at
// 10.0.0.1, and is the first choice of a client. A former address refuses connections for a moment,
// and then drops all packets.
type pods struct {
	t        *testing.T
	store    *memory.Store
	listener *memnet.Listener

	mu        sync.Mutex
	addresses []string // the current address of each pod
	published []string // the addresses in DNS
	assigned  int
	frozen    map[string]bool
	stopped   map[string]time.Time
	conns     map[string][]net.Conn
	dnsLag    time.Duration // how long DNS takes to publish a new address
	dnsDelay  time.Duration // how long a lookup takes
	lookups   int
}

func withPods(t *testing.T, run func(t *testing.T, p *pods)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		first := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
		p := &pods{
			t: t, store: memory.New(), listener: memnet.Listen("pods"), addresses: first, published: slices.Clone(first),
			assigned: len(first), frozen: map[string]bool{}, stopped: map[string]time.Time{}, conns: map[string][]net.Conn{},
		}
		defer p.store.Close()
		server := api.NewServer(api.New(p.store, api.Options{Logger: slog.New(slog.DiscardHandler)}))
		go server.Serve(p.listener)
		t.Cleanup(func() {
			if err := server.Shutdown(context.Background()); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Minute) // lets lookups and pings time out
		})
		run(t, p)
	})
}

// locked runs f with p.mu held.
func (p *pods) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// caller returns a Caller that has made its first call.
func (p *pods) caller(options Options) *Caller {
	options.NoProxy = true
	c := New([]*url.URL{{Scheme: "http", Host: "locks.test", Path: "/"}}, options)
	c.names.Resolve, c.names.Connect = p.resolve, p.connect
	c.Holds.Add(1) // keeps the stream open
	p.t.Cleanup(func() {
		c.Close()
		c.CloseIdleConnections()
	})
	p.check(c)
	time.Sleep(2 * lookUpEvery)
	return c
}

func (p *pods) resolve(ctx context.Context, _ string) ([]string, error) {
	p.mu.Lock()
	p.lookups++
	found, delay := slices.Clone(p.published), p.dnsDelay
	p.mu.Unlock()
	select {
	case <-time.After(delay):
		return found, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *pods) connect(ctx context.Context, _, address string) (net.Conn, error) {
	ip, _, _ := net.SplitHostPort(address)
	p.mu.Lock()
	exists, stopped := slices.Contains(p.addresses, ip), p.stopped[ip]
	p.mu.Unlock()
	if time.Since(stopped) < headStart {
		return nil, memnet.ErrRefused
	}
	if !exists {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
	}
	conn, err := p.listener.Dial(ctx)
	if err != nil {
		return nil, err
	}
	p.locked(func() { p.conns[ip] = append(p.conns[ip], conn) })
	return podConn{conn, p, ip}, nil
}

// podConn is a client's connection, whose writes are lost once its pod is frozen.
type podConn struct {
	net.Conn
	pods *pods
	ip   string
}

func (c podConn) Write(data []byte) (int, error) {
	c.pods.mu.Lock()
	frozen := c.pods.frozen[c.ip]
	c.pods.mu.Unlock()
	if frozen {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

// replace closes the connections of some pods, and gives those pods new addresses.
func (p *pods) replace(numbers ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, i := range numbers {
		for _, conn := range p.conns[p.addresses[i]] {
			conn.Close()
		}
		p.stopped[p.addresses[i]] = time.Now()
		p.assigned++
		ip := fmt.Sprint("10.0.0.", p.assigned)
		p.addresses[i] = ip
		if p.dnsLag == 0 {
			p.published[i] = ip
			continue
		}
		time.AfterFunc(p.dnsLag, func() { p.locked(func() { p.published[i] = ip }) })
	}
}

func (p *pods) freeze(numbers ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, i := range numbers {
		p.frozen[p.addresses[i]] = true
	}
}

func checkCall() *Call {
	return &Call{Op: wire.OpCheck, Body: func(dst []byte) []byte { return append(dst, `{"keys":"x"}`...) }}
}

// check makes one call, and returns how long it took.
func (p *pods) check(c *Caller) time.Duration {
	p.t.Helper()
	began := time.Now()
	if _, err := c.Do(p.t.Context(), checkCall()); err != nil {
		p.t.Fatal(err)
	}
	return time.Since(began)
}

// wantCheckWithin makes one call, and checks its duration.
func (p *pods) wantCheckWithin(c *Caller, limit time.Duration) {
	p.t.Helper()
	if took := p.check(c); took > limit {
		p.t.Errorf("the call took %v, want at most %v", took, limit)
	}
}

// wait sends a lock request for a key that stays locked. The returned function frees the key, and
// returns how long the grant then takes to arrive.
func (p *pods) wait(c *Caller) (free func() time.Duration) {
	first := holdfast.LockRequest{UID: "first", Keys: holdfast.Keys("x"), Exp: time.Hour}
	grant, err := p.store.Lock(p.t.Context(), first)
	if err != nil {
		p.t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		second := holdfast.LockRequest{UID: "second", Keys: first.Keys, Exp: time.Hour, Wait: time.Hour}
		_, err := c.Do(p.t.Context(), &Call{Op: wire.OpLock, Lock: second, RequestID: c.NewRequestID()})
		done <- err
	}()
	time.Sleep(time.Second)
	return func() time.Duration {
		began := time.Now()
		if _, err := p.store.Unlock(p.t.Context(), holdfast.UnlockRequest{UID: first.UID, Tokens: grant.Tokens}); err != nil {
			p.t.Error(err)
		}
		if err := <-done; err != nil {
			p.t.Error(err)
		}
		return time.Since(began)
	}
}

func TestRollingRestartWithNewAddressesCausesNoDelay(t *testing.T) {
	for _, lag := range []time.Duration{0, 5 * time.Second} {
		t.Run(fmt.Sprint("DNS lags by ", lag), func(t *testing.T) {
			withPods(t, func(t *testing.T, p *pods) {
				p.dnsLag = lag
				c := p.caller(Options{})
				free := p.wait(c)
				for _, i := range []int{2, 1, 0, 2, 1, 0} {
					p.replace(i)
					time.Sleep(3 * headStart)
					p.wantCheckWithin(c, 0)
					time.Sleep(6 * time.Second)
				}
				if took := free(); took != 0 {
					t.Errorf("the grant took %v, want no delay", took)
				}
			})
		})
	}
}

// A broken connection may mean that a proxy has timed out, so the client first pings the old address.
func TestWaiterLeavesAPodThatVanishesWithoutAResponse(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		c := p.caller(Options{})
		free := p.wait(c)
		p.replace(0)
		p.locked(func() { clear(p.stopped) }) // the address drops packets immediately
		time.Sleep(waiterPatience + headStart)
		if took := free(); took != 0 {
			t.Errorf("the grant took %v, want no delay", took)
		}
	})
}

func TestFailoverRepeatsTheLookupWhileDNSIsBehind(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		p.dnsLag = 5 * time.Second
		c := p.caller(Options{})
		p.wait(c)
		p.replace(2, 1)
		time.Sleep(2500 * time.Millisecond)
		p.replace(0)
		time.Sleep(headStart)
		p.wantCheckWithin(c, 2500*time.Millisecond+lookUpEvery)
	})
}

func TestRaceReachesNewAddresses(t *testing.T) {
	for name, test := range map[string]struct{ lag, lookup, limit time.Duration }{
		"DNS is current":          {limit: 2 * time.Second},
		"DNS is behind":           {lag: 5 * time.Second, limit: 4500 * time.Millisecond},
		"the name server is slow": {lookup: 1500 * time.Millisecond, limit: 4500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withPods(t, func(t *testing.T, p *pods) {
				c := p.caller(Options{})
				p.locked(func() { p.dnsLag, p.dnsDelay = test.lag, test.lookup })
				p.replace(1, 2)
				time.Sleep(2500 * time.Millisecond)
				p.freeze(0)
				p.wantCheckWithin(c, test.limit)
			})
		})
	}
}

func TestRaceReachesAddressesThatANameHasGained(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		p.published = p.published[:1]
		c := p.caller(Options{})
		p.locked(func() { p.published = slices.Clone(p.addresses) })
		p.freeze(0)
		p.wantCheckWithin(c, 4*time.Second)
	})
}

func TestWaitingHTTPRequestLeavesAFrozenNodeForANewAddress(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		c := p.caller(Options{Plain: true})
		p.wait(c)
		p.replace(1, 2)
		p.freeze(0)
		time.Sleep(waiterCheckEvery + waiterPatience + 3*headStart)
		p.wantCheckWithin(c, 0)
	})
}

func TestFailoverDoesNotWaitForADeadNameServer(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		c := p.caller(Options{})
		p.wait(c)
		p.locked(func() { p.dnsDelay = time.Hour })
		p.replace(0)
		time.Sleep(time.Millisecond)
		p.wantCheckWithin(c, 0)
		time.Sleep(2 * time.Second)
		p.freeze(1)
		p.wantCheckWithin(c, 3*failoverWatchEvery)
	})
}

func TestLookupDuringAFalseAlarmKeepsTheStream(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		c := p.caller(Options{})
		before := c.lastStream.Load()
		p.locked(func() { p.published = []string{"10.0.0.8", "10.0.0.9"} })
		p.freeze(1, 2) // the race must not have a winner
		before.mu.Lock()
		before.beginSilence()
		before.mu.Unlock()
		time.Sleep(time.Second)
		if n := c.ServerCount(); n != 2 {
			t.Errorf("the client knows %d addresses, want the 2 new ones", n)
		}
		p.wantCheckWithin(c, 0)
		time.Sleep(time.Minute)
		p.wantCheckWithin(c, 0)
		if c.lastStream.Load() != before {
			t.Error("the client has left its working stream")
		}
	})
}

func TestLookupsAreSharedAndEndWithTheFailover(t *testing.T) {
	withPods(t, func(t *testing.T, p *pods) {
		c := p.caller(Options{Timeout: time.Minute})
		lookupsDuring := func(d time.Duration) (count int) {
			p.locked(func() { p.lookups = 0 })
			time.Sleep(d)
			p.locked(func() { count = p.lookups })
			return count
		}
		p.freeze(0, 1, 2)
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() {
				if _, err := c.Do(t.Context(), checkCall()); err != nil {
					t.Error(err)
				}
			})
		}
		if got := lookupsDuring(20 * time.Second); got > 20 {
			t.Errorf("got %d lookups in an outage of 20 s, want at most one per second", got)
		}
		p.locked(func() { clear(p.frozen) })
		calls.Wait()
		time.Sleep(time.Second)
		if got := lookupsDuring(time.Hour); got != 0 {
			t.Errorf("got %d lookups while the stream works, want none", got)
		}
	})
}

func TestShuffledLookupKeepsTheFailoverOrder(t *testing.T) {
	h := New([]*url.URL{{Scheme: "http", Host: "locks.test"}}, Options{}).servers.hosts[0]
	h.setAddresses([]string{"10.0.0.2", "fe80::1%eth0", "10.0.0.3", "10.0.0.1"})
	h.setAddresses([]string{"10.0.0.4", "10.0.0.1", "10.0.0.4", "fe80::1%eth0", "10.0.0.2"})
	var got []string
	for _, e := range h.endpoints() {
		got = append(got, e.url.Host)
	}
	if want := []string{"10.0.0.2:80", "[fe80::1%eth0]:80", "10.0.0.1:80", "10.0.0.4:80"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
