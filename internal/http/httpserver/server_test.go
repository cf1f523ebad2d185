package httpserver

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/logtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// net/http logs each client that negotiates HTTP/2 and then sends something else.
func TestFailedConnectionsDoNotFillTheLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log logtest.Log
		s := New(handler{}, Limits{}, 1, slog.New(slog.NewTextHandler(&log, nil)))
		for range 10 {
			s.http.ErrorLog.Print("http2: server: error reading preface")
		}
		if got := log.Take(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `level=WARN msg="http2: server: error reading preface"`) {
			t.Errorf("got %s, want one line with the error", got)
		}
		time.Sleep(time.Second)
		s.http.ErrorLog.Print("later")
		if got := log.Take(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "msg=later") {
			t.Errorf("a second later: got %s, want one line", got)
		}
	})
}

// If a client's machine is unreachable, the server cannot tell whether the client has received a
// response. Shutdown must not wait for that beyond its deadline.
func TestShutdownEndsInTimeAlthoughAConnectionIsBeingClosed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := New(healthy{}, Limits{}, 1, slog.New(slog.DiscardHandler))
		s.closing.Add(1)
		defer s.closing.Done()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := s.Shutdown(ctx); err != nil || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// Each handshake runs in its own goroutine, where an unrecovered panic would crash the whole
// server.
func TestPanicInHandshakeEndsOnlyItsConnection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(healthy{}, Limits{HeaderTimeout: time.Minute}, 1, slog.New(slog.DiscardHandler))
	served := make(chan error, 1)
	go func() {
		served <- s.ServeTLS(l, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { panic("on purpose") }})
	}()
	for range 2 {
		if _, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true}); err == nil {
			t.Error("the handshake succeeded")
		}
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	<-served
}

// handler writes no response.
type handler struct {
	Handler
}

func (handler) ServeHTTP(http.ResponseWriter, *http.Request) {}
