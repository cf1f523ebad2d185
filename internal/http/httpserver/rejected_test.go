package httpserver

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/memnet"
)

// fullServer starts a server without room for another connection, and returns it with a function
// that connects to it.
func fullServer(t *testing.T) (s *Server, dial func() net.Conn) {
	l := memnet.Listen("localhost")
	s = New(healthy{}, Limits{Connections: 1}, 1, slog.New(slog.DiscardHandler))
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		<-served
	})
	dial = func() net.Conn {
		conn, err := l.Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	dial()
	synctest.Wait()
	return s, dial
}

// sendAll sends the requests in one write, and returns all that the server sends until it closes conn.
func sendAll(conn net.Conn, requests ...string) string {
	const rest = " HTTP/1.1\r\nHost: localhost\r\n\r\n"
	io.WriteString(conn, strings.Join(requests, rest)+rest)
	responses, _ := io.ReadAll(conn)
	return string(responses)
}

func wantRejected(t *testing.T, s *Server, wantOwn, wantElsewhere uint64) {
	t.Helper()
	if own, elsewhere := s.RejectedConns(); own != wantOwn || elsewhere != wantElsewhere {
		t.Errorf("got %d rejected connections and %d elsewhere, want %d and %d", own, elsewhere, wantOwn, wantElsewhere)
	}
}

func TestFullServerServesOneScrapePerConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, dial := fullServer(t)
		began := time.Now()
		got := sendAll(dial(), "GET /metrics", "POST /lock", "GET /metrics")
		if !strings.HasPrefix(got, "HTTP/1.1 200 ") || strings.Count(got, "HTTP/1.1") != 1 {
			t.Errorf("got %q, want one response with status 200", got)
		}
		if open := time.Since(began); open > time.Second {
			t.Errorf("the connection stayed open for %v after the scrape", open)
		}
	})
}

func TestOnlyRejectedConnectionsAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, dial := fullServer(t)
		for _, request := range []string{"GET /metrics", "GET /problems", "GET /readyz", "POST /extend", "POST /unlock"} {
			sendAll(dial(), request)
		}
		wantRejected(t, s, 0, 0)
		for _, request := range []string{"POST /lock", "GET /stream", "POST /metrics"} {
			if got := sendAll(dial(), request); !strings.HasPrefix(got, "HTTP/1.1 429 ") {
				t.Errorf("%s: got %q, want status 429", request, got)
			}
		}
		s.AcquireConn("127.0.0.1:1")
		wantRejected(t, s, 3, 1)
	})
}

func TestEvictedConnectionsAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s, dial := fullServer(t)
		for range maxOverflowConns + 2 {
			dial()
		}
		time.Sleep(2 * firstByteTime)
		wantRejected(t, s, 2, 0)
	})
}

func TestServerWithoutLimitsRejectsNothing(t *testing.T) {
	s := New(healthy{}, Limits{}, 1, slog.New(slog.DiscardHandler))
	s.AcquireConn("127.0.0.1:1")
	wantRejected(t, s, 0, 0)
}
