package stream_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/internal/http/api"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/bubble"
)

func TestStreamsAreClosedGracefullyOnShutdown(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		c := s.OpenStream()
		idle := s.OpenStream()
		s.Lock("u", "a")
		c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":60000}`)
		s.AwaitQueue("a", "v")
		stopped := make(chan struct{})
		go func() { defer close(stopped); s.Stop() }()
		c.Next().WantBody(`{"id":1,"status":503,"retry_after":1,"error":"unavailable","message":"the server is stopping; try again"}`)
		if a, b := c.CloseCode(), idle.CloseCode(); a != websocket.CloseGoingAway || b != websocket.CloseGoingAway {
			t.Errorf("closed with %d and %d, want %d", a, b, websocket.CloseGoingAway)
		}
		apitest.Receive(t, stopped)
	})
}

// controlledLock is a service whose Lock returns what the test sends.
type controlledLock struct {
	storeapi.Store
	asked  chan context.Context
	answer chan error
}

func (s controlledLock) Lock(ctx context.Context, _ holdfast.LockRequest) (holdfast.Grant, error) {
	s.asked <- ctx
	return holdfast.Grant{}, <-s.answer
}

func (s controlledLock) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

func TestShutdownClosesStreamsThatDoNotEnd(t *testing.T) {
	service := controlledLock{openStore(t), make(chan context.Context, 1), make(chan error)}
	s := openOver(t, service, api.Options{})
	c := s.OpenStream()
	c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a"}`)
	apitest.Receive(t, service.asked)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := s.HTTP.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Shutdown: got %v, want %v", err, context.DeadlineExceeded)
	}
	if _, _, err := c.ReadMessage(); err == nil {
		t.Error("got an answer, want a closed connection")
	}
	service.answer <- errors.New("too late")
}

// pausedCheck is a service whose Check returns when the test lets it proceed.
type pausedCheck struct {
	storeapi.Store
	proceed chan struct{}
}

func (p pausedCheck) Check(ctx context.Context, keys []string) (bool, error) {
	<-p.proceed
	return p.Store.Check(ctx, keys)
}

// During shutdown, the stream must also wait for calls that the reading goroutine is executing. If
// it closed earlier, a lock could be granted and its response lost.
func TestStreamIsClosedAfterItsLastAnswer(t *testing.T) {
	for _, nonBlocking := range []bool{true, false} {
		bubble.Test(t, func(t *testing.T) {
			store := memory.New()
			defer store.Close()
			service := pausedCheck{store, make(chan struct{})}
			handler, m := serveInMemory(t, service, api.Options{NonBlocking: nonBlocking})
			c, reader := m.OpenStream()
			defer c.Close()
			message := `[{"id":1,"op":"lock","uid":"u","keys":"a"},{"id":2,"op":"check","keys":"b"}]`
			io.WriteString(c, string([]byte{0x81, 0x80 | byte(len(message)), 0, 0, 0, 0})+message)
			synctest.Wait()
			handler.Stop()
			synctest.Wait()
			close(service.proceed)
			all, _ := io.ReadAll(reader)
			got := string(all)
			for _, want := range []string{`"id":1,"status":200`, `"id":2,"status":200`} {
				answer, end := strings.Index(got, want), strings.Index(got, "the server is stopping")
				if answer < 0 || answer > end {
					t.Errorf("nonBlocking %v: no %s before the end in %q", nonBlocking, want, got)
				}
			}
			m.Stop()
		})
	}
}

func TestCallsOfALostStreamEndWithTheCauseLost(t *testing.T) {
	lost := errors.New("lost")
	for want, options := range map[error]api.Options{lost: {FailureCause: lost}, withdrawal.ErrDisconnected: {}} {
		service := controlledLock{openStore(t), make(chan context.Context, 1), make(chan error)}
		s := openOver(t, service, options)
		c := s.OpenStream()
		c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":1000}`)
		ctx := apitest.Receive(t, service.asked)
		c.Close()
		apitest.Receive(t, ctx.Done())
		if got := context.Cause(ctx); got != want {
			t.Errorf("the cause is %v, want %v", got, want)
		}
		service.answer <- context.Cause(ctx)
		// A cancelled call has another cause.
		c = s.OpenStream()
		c.Send(`{"id":1,"op":"lock","uid":"v","keys":"a","wait":1000}`)
		ctx = apitest.Receive(t, service.asked)
		c.Send(`{"id":1,"op":"cancel"}`)
		apitest.Receive(t, ctx.Done())
		if got, ok := errors.AsType[*holdfast.Error](context.Cause(ctx)); !ok || got.Code != holdfast.CodeCancelled {
			t.Errorf("the cause is %v, want cancelled", context.Cause(ctx))
		}
		service.answer <- context.Cause(ctx)
		c.Next().WantStatus(499)
	}
}
