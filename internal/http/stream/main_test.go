package stream

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"go.uber.org/goleak"

	"holdfast/internal/http/calls"
	"holdfast/internal/locks/storeapi"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// connect starts a server with a single in-memory connection, and returns the server and the
// client's end.
func connect(t *testing.T, service storeapi.Store) (*Server, *websocket.Conn) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	runner := calls.New(service, calls.Options{Trusted: service, DefaultExp: time.Second, Logger: log, Stopping: t.Context()})
	server := New(Options{
		Calls: runner, Counters: calls.NewCounters("lock", "unlock", "extend", "check"),
		MaxMessage: 1 << 20,
	})
	near, far := net.Pipe()
	accept := listener{make(chan net.Conn, 1), make(chan struct{})}
	accept.conns <- far
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, err := server.Upgrade(w, r, http.Header{}, "")
		if err != nil {
			t.Error(err)
			return
		}
		s.Run()
	})}
	done := make(chan error, 1)
	go func() { done <- web.Serve(accept) }()
	t.Cleanup(func() {
		web.Close()
		<-done
		runner.Close()
	})
	dialer := websocket.Dialer{NetDialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
	client, _, err := dialer.Dial("ws://localhost/stream", nil)
	if err != nil {
		t.Fatal(err)
	}
	return server, client
}

// listener is a net.Listener that accepts the connections that a test supplies.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l listener) Close() error   { close(l.closed); return nil }
func (l listener) Addr() net.Addr { return &net.TCPAddr{} }
