package holdfasttest

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/donemark"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/memnet"
)

// shutdownTimeout limits the wait for requests in flight at the end of a test.
const shutdownTimeout = 10 * time.Second

// Server is a lock service that runs for the duration of a test. It is safe for concurrent use.
type Server struct {
	// Service is the server's store. The test can call it directly, even while clients cannot reach
	// the server.
	holdfast.Service

	t        testing.TB
	http     *httpserver.Server
	inMemory *memnet.Listener
	onSocket func() (url string)
	network  connGate
	serving  sync.WaitGroup
}

// Start starts a server with no locks. The server is stopped when the test finishes.
func Start(t testing.TB) *Server {
	t.Helper()
	store := memory.New()
	handler := api.New(store, api.Options{Logger: slog.New(slog.DiscardHandler), NonBlocking: true, Count: store.Count})
	s := &Server{
		Service:  store,
		t:        t,
		http:     api.NewServer(handler),
		inMemory: memnet.Listen("localhost"),
	}
	s.onSocket = sync.OnceValue(s.listen)
	t.Cleanup(func() {
		s.logHolders(store)
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		if err := s.http.Shutdown(ctx); err != nil {
			t.Errorf("holdfasttest: requests did not end with the test: %v", err)
		}
		s.serving.Wait()
		store.Close()
	})
	s.serve(s.inMemory)
	return s
}

// logHolders logs the keys that are still locked at the end of the test, to help find a missing
// Unlock. In a synctest bubble, that mistake causes a panic, but the panic's message does not name
// the key. The done markers of jobs are meant to stay, so they are not logged.
func (s *Server) logHolders(store *memory.Store) {
	ctx := context.Background()
	history := func(ctx context.Context, req holdfast.HistoryRequest) (holdfast.History, error) {
		return store.History(ctx, req, nil)
	}
	page, _ := s.List(ctx, holdfast.ListRequest{})
	for _, lock := range page.Locks {
		for _, holder := range lock.Holders {
			if donemark.Is(ctx, history, lock.Key, holder) {
				continue
			}
			s.t.Logf("holdfasttest: at the end of the test, key %q is still held by %q", lock.Key, holder.UID)
		}
	}
}

// serve accepts connections on l.
func (s *Server) serve(l net.Listener) {
	s.serving.Go(func() {
		if err := s.http.Serve(gatedListener{l, &s.network}); err != nil {
			s.t.Errorf("holdfasttest: %v", err)
		}
	})
}

// Client returns a new client of the server. Each client behaves like a separate process. It is
// closed when the test finishes.
func (s *Server) Client() *client.Client {
	s.t.Helper()
	return s.ClientWith(client.Options{})
}

// ClientWith is like [Server.Client] but uses the given options. It ignores Transport and TLS.
func (s *Server) ClientWith(options client.Options) *client.Client {
	s.t.Helper()
	transport := &trackingTransport{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return s.inMemory.Dial(ctx)
	}}}
	options.Transport = transport
	c, err := options.New("http://localhost")
	if err != nil {
		s.t.Fatal("holdfasttest:", err)
	}
	s.t.Cleanup(func() {
		c.Close()
		s.ComeBack() // so that background unlocks can finish
		transport.background.Wait()
		transport.CloseIdleConnections()
	})
	return c
}

// trackingTransport tracks a client's background tasks, such as the retry of an unlock, so that the
// test can wait for them and leaks no goroutine.
type trackingTransport struct {
	*http.Transport
	background sync.WaitGroup
}

// RunInBackground runs the client's background tasks in a goroutine that the test waits for. The
// client detects this method with a type assertion.
func (t *trackingTransport) RunInBackground(tasks func()) { t.background.Go(tasks) }

// URL returns the server's URL, for use by other processes and by code that creates its own client.
// The first call makes the server listen on a free port of 127.0.0.1.
func (s *Server) URL() string { return s.onSocket() }

func (s *Server) listen() string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal("holdfasttest:", err)
	}
	s.serve(l)
	return "http://" + l.Addr().String()
}

// GoAway makes the server unreachable: it closes all connections and rejects new ones. Existing
// locks remain until they expire.
func (s *Server) GoAway() { s.network.setReachable(false) }

// ComeBack makes the server reachable again.
func (s *Server) ComeBack() { s.network.setReachable(true) }
