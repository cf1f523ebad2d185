package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/apitest"
)

func TestStopEndsWaitingRequests(t *testing.T) {
	s := open(t)
	version := s.Lock("first", "a")
	var waiting []<-chan apitest.Result
	for _, uid := range []string{"second", "third"} {
		waiting = append(waiting, s.PostAsync(t.Context(), "/lock", `{"uid":"`+uid+`","keys":"a","wait":3600000}`))
	}
	apitest.Eventually(t, func() string {
		if got := s.Waiters("a"); len(got) != 2 {
			return fmt.Sprintf("%q are queued, want two", got)
		}
		return ""
	})
	s.Stop()
	for _, done := range waiting {
		result := apitest.Receive(t, done)
		if result.Err != nil {
			t.Fatal(result.Err)
		}
		result.Response.WantError(503, "unavailable", "the server is stopping").
			WantBody(`{"error":"unavailable","message":"the server is stopping; try again"}`)
		if got := result.Response.Header.Get("Retry-After"); got != "1" {
			t.Errorf("Retry-After %q, want 1", got)
		}
	}
	s.AwaitQueue("a")
	if state, err := s.Service.Get(t.Context(), "a"); err != nil || len(state.Holders) != 1 || state.Holders[0].Version != version {
		t.Errorf("got %+v, %v, want the hold of first", state, err)
	}
	if conn, err := net.DialTimeout("tcp", s.Address, time.Second); err == nil {
		conn.Close()
		t.Error("the stopped server accepts connections")
	}
}

func TestStopLetsRunningRequestsFinish(t *testing.T) {
	s, answers, release := startEveryCall(t, Limits{})
	var waiting <-chan apitest.Result
	running := map[string]<-chan apitest.Result{}
	for i, call := range everyCall {
		if strings.Contains(call.body, `"wait"`) {
			waiting = answers[i]
		} else {
			running[call.method+call.path+call.body] = answers[i]
		}
	}
	stopped := make(chan error, 1)
	go func() { stopped <- s.HTTP.Shutdown(t.Context()) }()
	waited := apitest.Receive(t, waiting)
	if waited.Err != nil {
		t.Fatal(waited.Err)
	}
	waited.Response.WantError(503, "unavailable", "the server is stopping")
	select {
	case err := <-stopped:
		t.Fatalf("Shutdown returned %v before the running requests were answered", err)
	default:
	}
	close(release)
	for call, done := range running {
		if result := apitest.Receive(t, done); result.Err != nil || result.Response.Status != 200 {
			t.Errorf("%s: got %+v, want status 200", call, result)
		}
	}
	if err := apitest.Receive(t, stopped); err != nil {
		t.Errorf("Shutdown: %v", err)
	}
}

// This is the state between Stop and Shutdown.
func TestStoppingServerIsNotReadyAndRefusesToWait(t *testing.T) {
	store := openStore(t)
	for name, service := range map[string]storeapi.Store{"a store": store, "a service that always waits": alwaysWaits{store}} {
		t.Run(name, func(t *testing.T) { testStoppingServer(t, openOver(t, service, Options{})) })
	}
}

// alwaysWaits is a service that never completes a lock request immediately.
type alwaysWaits struct{ storeapi.Store }

func (h alwaysWaits) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	select {
	case <-ctx.Done(): // must not happen to a request without wait
	case <-time.After(10 * time.Millisecond):
	}
	return h.Store.Lock(ctx, req)
}

func (h alwaysWaits) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(h.Lock, req), nil
}

func testStoppingServer(t *testing.T, s *testServer) {
	version := s.Lock("first", "a")
	defer s.Unlock("first", "a", version)
	s.handler.Stop()
	s.Do("GET", "/readyz", "").WantError(503, "unavailable", "the server is stopping")
	s.Do("GET", "/healthz", "").WantStatus(200)
	s.Post("/lock", `{"uid":"second","keys":"a","wait":3600000}`).WantError(503, "unavailable", "the server is stopping")
	s.Post("/lock", `{"uid":"second","keys":"a"}`).WantStatus(409)
	s.Post("/lock", `{"uid":"second","keys":"b"}`).WantStatus(200)
	s.Post("/check", `{"keys":"a"}`).WantStatus(200)
	s.AwaitQueue("a")
	s.handler.Stop() // may be called more than once
}

func TestStoppingIsBoundedByItsContext(t *testing.T) {
	asked := make(chan struct{}, 1)
	s := openOver(t, &fakeService{fail: func(ctx context.Context) error {
		asked <- struct{}{}
		<-ctx.Done() // runs until its connection is closed
		return context.Cause(ctx)
	}}, Options{})
	running := s.PostAsync(t.Context(), "/check", `{"keys":"a"}`)
	apitest.Receive(t, asked)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("no time left"))
	if err := s.HTTP.Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Shutdown: got %v, want %v", err, context.Canceled)
	}
	if result := apitest.Receive(t, running); result.Err == nil {
		t.Errorf("got %+v, want a closed connection", result.Response)
	}
}
