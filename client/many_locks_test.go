package client_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
)

// A process with 1,000 locks and the default TTL keeps them through a short restart, although the
// server is not ready for its first connections.
func TestManyLocksSurviveARestart(t *testing.T) {
	needs.Integration(t)
	if racetest.Enabled { // on a busy machine, the slower handshakes would outlast the TTL
		racetest.RunWithout(t, "^"+t.Name()+"$")
		return
	}
	for _, test := range []struct{ urls, rejections int }{{1, 1}, {2, 1}, {2, 2}} {
		t.Run(fmt.Sprintf("urls=%d,rejections=%d", test.urls, test.rejections), func(t *testing.T) {
			testManyLocksSurviveARestart(t, test.urls, test.rejections)
		})
	}
}

func testManyLocksSurviveARestart(t *testing.T, urlCount, rejections int) {
	const locks, outage = 1000, time.Second
	serverTLS, clientTLS := loopbackTLS(t)
	service := store(t)
	starting := serveStoreWithTLS(t, nil, serverTLS)
	original := serveStoreWithTLS(t, service, serverTLS)
	restarted := serveStoreWithTLS(t, service, serverTLS)
	var routes []*restartRoute
	var urls []string
	for range urlCount {
		route := newRestartRoute(t, original)
		routes = append(routes, route)
		urls = append(urls, "https://"+route.listener.Addr().String())
	}
	c := connectWith(t, client.Options{TLS: clientTLS}, urls...)
	holds := holdMany(t, c, locks)

	for _, route := range routes {
		route.cut()
	}
	var before []time.Time
	for _, held := range holds {
		before = append(before, usableUntil(held))
	}
	time.Sleep(outage)
	for _, route := range routes {
		route.restore(starting, rejections, restarted)
	}

	for i, held := range holds {
		// Only a renewal that is sent after the outage extends a lock by this much.
		renewed := before[i].Add(outage / 2)
		for held.Err() == nil && usableUntil(held).Before(renewed) {
			time.Sleep(10 * time.Millisecond)
		}
		if err := held.Err(); err != nil {
			t.Fatalf("lock %d: got %v, want it to be held", i, err)
		}
	}
	if !slices.ContainsFunc(routes, (*restartRoute).isReady) {
		t.Error("got no connection to the restarted server, want the renewals to reach it")
	}
}

// holdMany acquires count locks concurrently, and releases them after the test.
func holdMany(t *testing.T, c *client.Client, count int) []*client.Held {
	t.Helper()
	holds, errs := make([]*client.Held, count), make([]error, count)
	var calls sync.WaitGroup
	for i := range count {
		calls.Go(func() { holds[i], errs[i] = c.Hold(t.Context(), holdfast.Keys(fmt.Sprint("part/", i))) })
	}
	calls.Wait()
	if err := cmp.Or(errs...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, held := range holds {
			held.Unlock(context.Background())
		}
	})
	return holds
}

func usableUntil(held *client.Held) time.Time { return time.Now().Add(held.Left()) }

// loopbackTLS returns the TLS configurations of a server on 127.0.0.1 and of its clients.
func loopbackTLS(t *testing.T) (forServer, forClient *tls.Config) {
	t.Helper()
	ca, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.New(certs.ForServer, "server", []string{"127.0.0.1"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(ca.Cert)
	forServer = &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: httpserver.Protocols}
	return forServer, &tls.Config{RootCAs: trusted}
}

// serveStoreWithTLS starts a server and returns its address. If service is nil, the server never
// finishes starting.
func serveStoreWithTLS(t *testing.T, service storeapi.Store, secure *tls.Config) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := api.NewServer(api.New(service, api.Options{Logger: slog.New(slog.DiscardHandler)}))
	run(t, server, func() error { return server.ServeTLS(listener, secure.Clone()) })
	return listener.Addr().String()
}

// A restartRoute delays each connection as if its handshake needed handshakeTime of one shared CPU.
// A connection for each lock would therefore outlast the TTL, even on a fast machine.
const handshakeTime = 10 * time.Millisecond

// A restartRoute is a TCP proxy that imitates the address of a server that restarts.
type restartRoute struct {
	listener   net.Listener
	handshakes atomic.Int64 // how many connections share the imitated CPU

	mu      sync.Mutex
	targets []string // the addresses for the next connections; the last one stays in use
	clients []net.Conn
}

func newRestartRoute(t *testing.T, target string) *restartRoute {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &restartRoute{listener: listener, targets: []string{target}}
	t.Cleanup(func() {
		listener.Close()
		r.cut()
	})
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go r.forward(conn)
		}
	}()
	return r
}

// cut closes all connections, including new ones until restore is called.
func (r *restartRoute) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, conn := range r.clients {
		conn.Close()
	}
	r.targets, r.clients = nil, nil
}

// restore sends the next count connections to the address starting, and all later ones to ready.
func (r *restartRoute) restore(starting string, count int, ready string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for range count {
		r.targets = append(r.targets, starting)
	}
	r.targets = append(r.targets, ready)
}

// isReady reports whether the connections for the starting server have all been made.
func (r *restartRoute) isReady() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.targets) == 1
}

// admit returns the address to which conn leads, or "" during the outage.
func (r *restartRoute) admit(conn net.Conn) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.targets) == 0 {
		return ""
	}
	target := r.targets[0]
	if len(r.targets) > 1 {
		r.targets = r.targets[1:]
	}
	r.clients = append(r.clients, conn)
	return target
}

func (r *restartRoute) forward(conn net.Conn) {
	defer conn.Close()
	target := r.admit(conn)
	if target == "" {
		return
	}
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	var hungUp atomic.Bool
	go func() {
		defer server.Close()
		io.Copy(server, conn)
		hungUp.Store(true)
	}()
	r.handshakes.Add(1)
	for progress := time.Duration(0); progress < handshakeTime && !hungUp.Load(); {
		began := time.Now()
		time.Sleep(handshakeTime)
		progress += time.Since(began) / time.Duration(r.handshakes.Load())
	}
	r.handshakes.Add(-1)
	io.Copy(conn, server)
}
