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
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/memnet"
)

// shutdownTimeout is how long pending requests may take at the end of a test.
const shutdownTimeout = 10 * time.Second

// Server is a lock service that ends with a test. It is safe for concurrent use.
type Server struct {
	// Service is the store of the server. The test can call it even while clients cannot
	// reach the server.
	holdfast.Service

	t        testing.TB
	http     *httpserver.Server
	inMemory *memnet.Listener
	onSocket func() (url string)
	network  connGate
	serving  sync.WaitGroup
}

// Start starts an empty server. It stops at the end of the test.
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
		s.logHolders()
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

// logHolders logs which keys are still locked at the end of the test. In a bubble, a missing Unlock ends it with a panic that does
// not name the key.
func (s *Server) logHolders() {
	page, _ := s.List(context.Background(), holdfast.ListRequest{})
	for _, lock := range page.Locks {
		for _, holder := range lock.Holders {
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

// Client returns a new client of the server, which acts like another process. It is closed at
// the end of the test.
func (s *Server) Client() *client.Client {
	s.t.Helper()
	return s.ClientWith(client.Options{})
}

// ClientWith returns a client with options. Transport and TLS are not used.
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
		s.ComeBack() // for what the client still releases
		transport.background.Wait()
		transport.CloseIdleConnections()
	})
	return c
}

// tracked knows what a client does in the background, such as an unlock that had no answer. No goroutine may outlast a test.
type trackingTransport struct {
	*http.Transport
	background sync.WaitGroup
}

// RunInBackground is called by the client.
func (t *trackingTransport) RunInBackground(tasks func()) { t.background.Go(tasks) }

// URL returns the URL of the server, for other processes and for code that makes its own
// client. The first call makes the server listen on a free port of 127.0.0.1.
func (s *Server) URL() string { return s.onSocket() }

func (s *Server) listen() string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal("holdfasttest:", err)
	}
	s.serve(l)
	return "http://" + l.Addr().String()
}

// GoAway makes the server unreachable: it closes all connections and refuses new ones. The
// holds last until they expire.
func (s *Server) GoAway() { s.network.setReachable(false) }

// ComeBack makes the server reachable again.
func (s *Server) ComeBack() { s.network.setReachable(true) }
