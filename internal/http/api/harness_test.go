package api

import (
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/bubble"
)

// Limits of the server by default.
const (
	maxHeader   = 64 << 10
	readTimeout = 10 * time.Second
	maxAhead    = 16 << 10 // bytes that a connection reads ahead while its request runs
)

// ownHeader is in every refusal that net/http writes by itself.
const ownHeader = "\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n"

// testServer is a running server of this package.
type testServer struct {
	*apitest.Server
	handler *Handler
}

// open starts a server over a memory store.
func open(t testing.TB) *testServer {
	t.Helper()
	return openOver(t, openStore(t), Options{})
}

func openStore(t testing.TB) *memory.Store {
	store := memory.New()
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

// openOver starts a server over a service.
func openOver(t testing.TB, service storeapi.Store, options Options) *testServer {
	t.Helper()
	return openWith(t, service, options, (*httpserver.Server).Serve)
}

// openWith is openOver for another way to serve a listener.
func openWith(t testing.TB, service storeapi.Store, options Options, run func(*httpserver.Server, net.Listener) error) *testServer {
	t.Helper()
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	handler := New(service, options)
	s := &testServer{apitest.Serve(t, service, NewServer(handler), run), handler}
	s.Client.Transport = &validatingTransport{t: t, next: s.Client.Transport}
	return s
}

// inMemory runs a test with a server over a memory store, in virtual time.
func inMemory(t *testing.T, options Options, test func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		store := memory.New()
		defer store.Close()
		_, m := serveInMemory(t, store, options)
		defer m.Stop()
		test(t, store, m)
	})
}

func serveInMemory(t *testing.T, service storeapi.Store, options Options) (*Handler, *apitest.MemoryServer) {
	options.Logger = slog.New(slog.DiscardHandler)
	handler := New(service, options)
	return handler, apitest.ServeInMemory(t, NewServer(handler))
}

// lockRequest asks for a key with a long time to live.
func lockRequest(uid, key string, wait time.Duration) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Hour, Wait: wait}
}

func forceRequest(key string) holdfast.ForceRequest { return holdfast.ForceRequest{Key: key} }

// rawPost is a request as raw bytes.
func rawPost(path, body string) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
}
