package client_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
)

// grantsToLeaving is a service whose clients disconnect at the moment of a grant, so that the
// server notices before it responds.
type grantsToLeaving struct {
	storeapi.Store
	goAway context.CancelCauseFunc
}

func (p grantsToLeaving) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	grant, err := p.Store.Lock(context.WithoutCancel(ctx), req)
	p.goAway(errCanceled)
	<-ctx.Done()
	return grant, err
}

func (p grantsToLeaving) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(p.Lock, req), nil
}

// connections are the kinds of connection.
var connections = map[string]func(*httptest.Server) (http.RoundTripper, string){
	"plain": func(s *httptest.Server) (http.RoundTripper, string) {
		s.Start()
		return &http.Transport{}, s.URL
	},
	"tls": func(s *httptest.Server) (http.RoundTripper, string) {
		s.StartTLS()
		return s.Client().Transport, s.URL
	},
}

func TestGrantAtTheEndOfCtxIsNotLost(t *testing.T) {
	for name, open := range connections {
		t.Run(name, func(t *testing.T) {
			state := store(t)
			ctx, cancel := context.WithCancelCause(t.Context())
			server := httptest.NewUnstartedServer(api.New(grantsToLeaving{state, cancel}, api.Options{}))
			defer server.Close()
			transport, url := open(server)
			c := connectWith(t, client.Options{Transport: transport}, url)

			grant, err := c.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour})
			if err != nil || len(grant.Tokens) != 1 {
				t.Fatalf("lock: %v, %v", grant, err)
			}
			if keys, err := c.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: grant.Tokens}); err != nil || len(keys) != 1 {
				t.Fatalf("unlock: %v, %v", keys, err)
			}
		})
	}
}

func TestHoldReleasesAGrantAtTheEndOfCtx(t *testing.T) {
	state := store(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	c := connect(t, serve(t, grantsToLeaving{state, cancel}))
	if held, err := c.Hold(ctx, holdfast.Keys("x"), client.Exp(time.Hour)); !errors.Is(err, errCanceled) {
		t.Fatalf("got %v, %v", held, err)
	}
	if locked, err := state.Check(t.Context(), []string{"x"}); locked || err != nil {
		t.Fatalf("the key is held: %v, %v", locked, err)
	}
}

func TestCanceledLockLeavesTheQueueAtOnce(t *testing.T) {
	kinds := map[string]func(*httptest.Server) (http.RoundTripper, string){
		"http/2": func(s *httptest.Server) (http.RoundTripper, string) {
			s.EnableHTTP2 = true
			s.StartTLS()
			return s.Client().Transport, s.URL
		},
	}
	for name, open := range connections {
		kinds[name] = open
	}
	for name, open := range kinds {
		t.Run(name, func(t *testing.T) {
			state := store(t)
			server := httptest.NewUnstartedServer(api.New(state, api.Options{}))
			defer server.Close()
			transport, url := open(server)
			c := connectWith(t, client.Options{Transport: transport}, url)

			req := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour}
			if _, err := c.Lock(t.Context(), req); err != nil {
				t.Fatal(err)
			}
			req.UID = "v"
			ctx, cancel := context.WithCancelCause(t.Context())
			answer := make(chan error)
			go func() {
				_, err := c.Lock(ctx, req)
				answer <- err
			}()
			wantWaiters := func(n int) {
				for end := time.Now().Add(timeout); ; {
					lock, err := c.Get(t.Context(), "x")
					if err != nil || time.Now().After(end) {
						t.Fatalf("waiters: %v, %v; want %d", lock.Waiters, err, n)
					}
					if len(lock.Waiters) == n {
						return
					}
				}
			}
			wantWaiters(1)
			began := time.Now()
			cancel(errCanceled)
			if err := <-answer; !errors.Is(err, errCanceled) || time.Since(began) > time.Second {
				t.Fatalf("%v, after %v", err, time.Since(began))
			}
			wantWaiters(0)
		})
	}
}
