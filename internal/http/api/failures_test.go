package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
)

// fakeService records its calls. Their outcome is that of fail.
type fakeService struct {
	*engine.Service // always nil; its methods then report that there are no other servers
	mu              sync.Mutex
	calls           []string

	fail func(ctx context.Context) error // nil means success
}

func (f *fakeService) record(ctx context.Context, format string, args ...any) error {
	f.mu.Lock()
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
	f.mu.Unlock()
	if f.fail != nil {
		return f.fail(ctx)
	}
	return nil
}

func (f *fakeService) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	return holdfast.Grant{Exp: req.Exp}, f.record(ctx, "lock %v", req.Exp)
}

func (f *fakeService) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(f.Lock, req), nil
}

func (f *fakeService) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	return nil, f.record(ctx, "unlock %v", req.Tokens)
}

func (f *fakeService) StartUnlock(_ context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	return storeapi.Lazy(f.Unlock, req), nil
}

func (f *fakeService) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	return holdfast.Extension{Exp: req.Exp}, f.record(ctx, "extend %v", req.Exp)
}

func (f *fakeService) Check(ctx context.Context, keys []string) (bool, error) {
	return false, f.record(ctx, "check %q", keys)
}

func (f *fakeService) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	return holdfast.Page{}, f.record(ctx, "list %+v", req)
}

func (f *fakeService) GetLimited(ctx context.Context, key string, _ int) (holdfast.Lock, error) {
	return holdfast.Lock{Key: key}, f.record(ctx, "get %s", key)
}

func (f *fakeService) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	return nil, f.record(ctx, "force %s %s", req.Key, req.Reason)
}

func (f *fakeService) Watch(context.Context, holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	return nil, errors.New("not implemented")
}

// everyCall is a well-formed request for each method of the service.
var everyCall = []struct{ method, path, body string }{
	{"POST", "/lock", `{"uid":"u","keys":"a"}`},
	{"POST", "/lock", `{"uid":"u","keys":"a","wait":60000}`},
	{"POST", "/unlock", `{"uid":"u","tokens":[{"key":"a","version":1}]}`},
	{"POST", "/extend", `{"uid":"u"}`},
	{"POST", "/check", `{"keys":"a"}`},
	{"GET", "/locks", ""},
	{"GET", "/locks/a", ""},
	{"DELETE", "/locks/a", ""},
}

// startEveryCall starts a server whose service blocks all calls until the release channel is
// closed. It then sends every kind of call in the background.
func startEveryCall(t *testing.T, limits Limits) (s *testServer, answers []<-chan apitest.Result, release chan<- struct{}) {
	t.Helper()
	asked, released := make(chan struct{}, len(everyCall)), make(chan struct{})
	s = openOver(t, &fakeService{fail: func(ctx context.Context) error {
		asked <- struct{}{}
		select {
		case <-released:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}}, Options{Limits: limits})
	for _, call := range everyCall {
		answers = append(answers, s.DoAsync(t.Context(), call.method, call.path, call.body))
		apitest.Receive(t, asked)
	}
	return s, answers, released
}

func TestRefusalsOfTheServiceKeepCodeAndRetryAfter(t *testing.T) {
	for _, test := range []struct {
		name       string
		err        error
		status     int
		retryAfter string
		want       string
	}{
		{"unavailable", holdfast.Unavailable(nil, "no leader"), 503, "1", `{"error":"unavailable","message":"no leader"}`},
		{"unavailable for longer", &holdfast.Error{Code: holdfast.CodeUnavailable, Message: "m", RetryAfter: 2500 * time.Millisecond},
			503, "3", `{"error":"unavailable","message":"m"}`},
		{"unavailable for no time", &holdfast.Error{Code: holdfast.CodeUnavailable, Message: "m"},
			503, "1", `{"error":"unavailable","message":"m"}`},
		{"an unknown outcome", &holdfast.Error{Code: holdfast.CodeUnavailable, Message: "m", OutcomeUnknown: true},
			503, "1", `{"error":"unavailable","message":"m","outcome":"unknown"}`},
		{"wrapped", fmt.Errorf("underneath: %w", holdfast.Unavailable(nil, "no leader")), 503, "1",
			`{"error":"unavailable","message":"no leader"}`},
		{"invalid", holdfast.Invalid("uid: too blue"), 400, "", `{"error":"invalid","message":"uid: too blue"}`},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openOver(t, &fakeService{fail: func(context.Context) error { return test.err }}, Options{})
			for _, call := range everyCall {
				answer := s.Do(call.method, call.path, call.body).WantStatus(test.status).WantBody(test.want)
				if got := answer.Header.Get("Retry-After"); got != test.retryAfter {
					t.Errorf("Retry-After %q, want %q", got, test.retryAfter)
				}
			}
		})
	}
}

func TestLimitOfTheServiceIs429(t *testing.T) {
	limit := &holdfast.Error{Code: holdfast.CodeLimit, Message: "too many wait for a", RetryAfter: time.Second}
	s := openOver(t, &fakeService{fail: func(context.Context) error { return limit }}, Options{})
	answer := s.Post("/lock", `{"uid":"u","keys":"a","wait":1}`).WantError(429, "limit", "too many wait for a")
	if got := answer.Header.Get("Retry-After"); got != "1" {
		t.Errorf("Retry-After %q, want 1", got)
	}
}

// The text of the error appears in the log, but not in the response.
func TestUnexpectedFailureIsUnavailableAndLogged(t *testing.T) {
	for name, fail := range map[string]func(context.Context) error{
		"an error":             func(context.Context) error { return errors.New("secret: disk on fire") },
		"a panic":              func(context.Context) error { panic("secret: disk on fire") },
		"a timeout of its own": func(context.Context) error { return fmt.Errorf("secret: disk on fire: %w", context.DeadlineExceeded) },
	} {
		t.Run(name, func(t *testing.T) {
			var log jsonLog
			s := openOver(t, &fakeService{fail: fail}, Options{Logger: log.logger()})
			for _, call := range everyCall {
				answer := s.Do(call.method, call.path, call.body).WantStatus(503).
					WantBody(`{"error":"unavailable","message":"internal error; see the server log for details","outcome":"unknown"}`)
				if answer.Header.Get("Retry-After") != "1" {
					t.Errorf("Retry-After %q, want 1", answer.Header.Get("Retry-After"))
				}
				if said := log.Take(); !strings.Contains(said, "secret: disk on fire") || !strings.Contains(said, call.path) {
					t.Errorf("logged %s, want the error and the path %s", said, call.path)
				}
			}
			s.Do("GET", "/ping", "").WantStatus(200) // other requests are still served
		})
	}
}

func TestNotReadyNamesTheReason(t *testing.T) {
	var reasons error
	s := openOver(t, &fakeService{}, Options{Ready: func(context.Context) error { return reasons }})
	s.Do("GET", "/readyz", "").WantStatus(200)
	reasons = errors.New("no leader")
	s.Do("GET", "/readyz", "").WantError(503, "unavailable", "not ready: no leader")
	reasons = holdfast.Unavailable(nil, "the store is out of reach")
	s.Do("GET", "/readyz", "").WantError(503, "unavailable", "the store is out of reach")
	s.Do("GET", "/healthz", "").WantStatus(200) // the process runs
}

// A client that has closed only its side of the connection while its request waits could still read an
// empty 200, and take it for a grant.
func TestNothingIsWrittenAfterAWaitingClientHasDisconnected(t *testing.T) {
	asked := make(chan struct{}, 1)
	s := openOver(t, &fakeService{fail: func(ctx context.Context) error {
		asked <- struct{}{}
		<-ctx.Done()
		return context.Cause(ctx)
	}}, Options{})
	conn := s.Dial()
	conn.Send(rawPost("/lock", `{"uid":"u","keys":"a","wait":60000}`))
	apitest.Receive(t, asked)
	if err := conn.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got := conn.ReadAll(); got != "" {
		t.Errorf("got %q, want nothing", got)
	}
}

func TestHeadIsAnsweredLikeGetWithoutABody(t *testing.T) {
	store := openStore(t)
	s := openOver(t, store, Options{
		Count:   store.Count,
		Backup:  func(context.Context, io.Writer) error { return nil },
		Cluster: &nodes{},
		Metrics: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain")
			io.WriteString(w, "figures")
		}),
	})
	s.Lock("u", "a")
	for _, route := range routes {
		if route.method != http.MethodGet || route.path == "/stream" {
			continue
		}
		path := examplePath(route.path)
		conn := s.Dial()
		conn.Send("HEAD " + path + " HTTP/1.1\r\nHost: localhost\r\nAccept: text/html\r\nConnection: close\r\n\r\n")
		head, body, found := strings.Cut(conn.ReadAll(), "\r\n\r\n")
		if !found || !strings.HasPrefix(head, "HTTP/1.1 200 ") || body != "" {
			t.Errorf("%s: got %q, %q, want status 200 and no body", path, head, body)
		}
		answer := s.Do("HEAD", path, "", "Accept", "text/html").WantStatus(200)
		endless := route.path == "/events" || route.path == "/backup" // their length is unknown
		if !endless && answer.Header.Get("Content-Length") == "" || answer.Header.Get("Content-Type") == "" {
			t.Errorf("%s: got %v, want Content-Type and Content-Length", path, answer.Header)
		}
	}
}

// A client that disconnects on purpose closes only its side of the connection, and its request
// is cancelled.
func TestRequestsOfALostConnectionEndWithTheCauseLost(t *testing.T) {
	lost := errors.New("lost")
	cutOff := func(c *net.TCPConn) error { return errors.Join(c.SetLinger(0), c.Close()) }
	for _, test := range []struct {
		options Options
		end     func(*net.TCPConn) error
		want    error
	}{
		{Options{FailureCause: lost}, cutOff, lost},
		{Options{FailureCause: lost}, (*net.TCPConn).CloseWrite, context.Canceled},
		{Options{}, cutOff, context.Canceled},
	} {
		asked := make(chan context.Context, 1)
		s := openOver(t, &fakeService{fail: func(ctx context.Context) error {
			asked <- ctx
			<-ctx.Done()
			return context.Cause(ctx)
		}}, test.options)
		c, err := net.Dial("tcp", s.Address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		const body = `{"uid":"v","keys":"a","wait":1000}`
		fmt.Fprintf(c, "POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		ctx := apitest.Receive(t, asked)
		if err := test.end(c.(*net.TCPConn)); err != nil {
			t.Fatal(err)
		}
		apitest.Receive(t, ctx.Done())
		if got := context.Cause(ctx); got != test.want {
			t.Errorf("the cause is %v, want %v", got, test.want)
		}
	}
}
