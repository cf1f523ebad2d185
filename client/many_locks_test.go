package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/needs"
)

// A process with 1,000 locks and the default TTL keeps them through a short restart, although the
// server is not ready for its first connections.
func TestManyLocksSurviveARestart(t *testing.T) {
	needs.Integration(t)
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
	before := serveStoreWithTLS(t, service, serverTLS)
	after := serveStoreWithTLS(t, service, serverTLS)
	var routes []*restartRoute
	var urls []string
	for range urlCount {
		route := newRestartRoute(t, before)
		routes = append(routes, route)
		urls = append(urls, "https://"+route.listener.Addr().String())
	}
	c := connectWith(t, client.Options{TLS: clientTLS}, urls...)
	var holds []*client.Held
	for i := range locks {
		held, err := c.Hold(t.Context(), holdfast.Keys(fmt.Sprint("part/", i)))
		if err != nil {
			t.Fatal(err)
		}
		defer held.Unlock(context.Background())
		holds = append(holds, held)
	}

	for _, route := range routes {
		route.cut()
	}
	time.Sleep(outage)
	restarted := time.Now()
	for _, route := range routes {
		route.restore(starting, rejections, after)
	}

	// A lock is usable for 9/10 of the TTL after its last renewal was sent. The threshold lies
	// within the outage, so only a renewal that the new server has handled can exceed it.
	renewedUntil := restarted.Add(holdfast.DefaultExp*9/10 - outage/2)
	for i, held := range holds {
		for held.Err() == nil && time.Now().Add(held.Left()).Before(renewedUntil) {
			time.Sleep(10 * time.Millisecond)
		}
		if err := held.Err(); err != nil {
			t.Fatalf("lock %d: got %v, want it to be held", i, err)
		}
	}
}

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

// A restartRoute is a TCP proxy that imitates the address of a server that restarts.
type restartRoute struct {
	listener net.Listener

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
	time.Sleep(10 * time.Millisecond) // like a TLS handshake between two zones
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		io.Copy(server, conn)
	}()
	io.Copy(conn, server)
}
