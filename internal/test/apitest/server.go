// Package apitest provides a running server for tests of the HTTP API and the stream, and clients
// that make assertions about its responses.
package apitest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
)

// Timeout is how long a test waits for an expected event before it fails.
const Timeout = 30 * time.Second

// Server is a server that listens on a real TCP port, together with an HTTP client for it.
type Server struct {
	T       testing.TB
	Service storeapi.Store
	HTTP    *httpserver.Server
	Scheme  string // URL prefix, such as "http://"
	Address string
	Client  *http.Client
}

// Serve starts server on a free port, and stops it when the test ends. The service argument must be
// the store behind server. The run function starts serving, and is usually
// (*httpserver.Server).Serve.
func Serve(t testing.TB, service storeapi.Store, server *httpserver.Server, run func(*httpserver.Server, net.Listener) error) *Server {
	t.Helper()
	listener := Listen(t)
	transport := &http.Transport{DisableCompression: true}
	s := &Server{
		T: t, Service: service, HTTP: server, Scheme: "http://", Address: listener.Addr().String(),
		Client: &http.Client{
			Transport:     transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	done := make(chan error, 1)
	go func() { done <- run(server, listener) }()
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		s.Stop()
		if err := <-done; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return s
}

// Listen returns a listener on a free loopback port.
func Listen(tb testing.TB) net.Listener {
	tb.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	return listener
}

// Stop shuts the server down.
func (s *Server) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if err := s.HTTP.Shutdown(ctx); err != nil {
		s.T.Errorf("Shutdown: %v", err)
	}
}

// Do sends a request with path exactly as given, and fails the test on a transport error. The
// header arguments alternate between names and values.
func (s *Server) Do(method, path, body string, header ...string) Response {
	s.T.Helper()
	answer, err := s.TryDo(s.T.Context(), method, path, body, header...)
	if err != nil {
		s.T.Fatalf("%s %s: %v", method, path, err)
	}
	return answer
}

// TryDo is like Do, but returns transport errors instead of failing the test.
func (s *Server) TryDo(ctx context.Context, method, path, body string, header ...string) (Response, error) {
	target, err := url.Parse(s.Scheme + s.Address + path)
	if err != nil {
		return Response{}, err
	}
	request := (&http.Request{Method: method, URL: target, Header: http.Header{}}).WithContext(ctx)
	if body != "" {
		request.Body = io.NopCloser(strings.NewReader(body))
		request.ContentLength = int64(len(body))
	}
	for i := 0; i < len(header); i += 2 {
		request.Header.Add(header[i], header[i+1])
	}
	response, err := s.Client.Do(request)
	if err != nil {
		return Response{}, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	return Response{s.T, response.StatusCode, response.Header, string(content)}, err
}

// Post sends a POST request.
func (s *Server) Post(path, body string) Response {
	s.T.Helper()
	return s.Do(http.MethodPost, path, body)
}

// PostAsync sends a POST request in a new goroutine, and returns a channel for its result.
func (s *Server) PostAsync(ctx context.Context, path, body string) <-chan Result {
	return s.DoAsync(ctx, http.MethodPost, path, body)
}

// DoAsync calls TryDo in a new goroutine, and returns a channel for its result.
func (s *Server) DoAsync(ctx context.Context, method, path, body string) <-chan Result {
	done := make(chan Result, 1)
	go func() {
		answer, err := s.TryDo(ctx, method, path, body)
		done <- Result{answer, err}
	}()
	return done
}

// Result is the outcome of an asynchronous request.
type Result struct {
	Response Response
	Err      error
}

// Lock locks key for uid with a TTL of one hour, and returns the version.
func (s *Server) Lock(uid, key string) uint64 {
	s.T.Helper()
	var grant struct{ Tokens []holdfast.Token }
	s.Post("/lock", fmt.Sprintf(`{"uid":%q,"keys":%q,"exp":3600000}`, uid, key)).WantStatus(200).Decode(&grant)
	return grant.Tokens[0].Version
}

// Unlock unlocks key, and fails the test unless the hold was released.
func (s *Server) Unlock(uid, key string, version uint64) {
	s.T.Helper()
	s.Post("/unlock", fmt.Sprintf(`{"uid":%q,"tokens":[{"key":%q,"version":%d}]}`, uid, key, version)).WantStatus(200).
		WantBody(fmt.Sprintf(`{"unlocked":[%q]}`, key))
}

// Waiters returns the uids that are waiting for key, in queue order.
func (s *Server) Waiters(key string) []string {
	s.T.Helper()
	state, err := s.Service.Get(s.T.Context(), key)
	if err != nil {
		s.T.Fatal(err)
	}
	uids := []string{}
	for _, waiter := range state.Waiters {
		uids = append(uids, waiter.UID)
	}
	return uids
}

// AwaitQueue waits until the queue for key consists of exactly uids, in that order.
func (s *Server) AwaitQueue(key string, uids ...string) {
	s.T.Helper()
	Eventually(s.T, func() string {
		if got, want := fmt.Sprint(s.Waiters(key)), fmt.Sprint(uids); got != want {
			return fmt.Sprintf("queued for %q: %s, want %s", key, got, want)
		}
		return ""
	})
}
