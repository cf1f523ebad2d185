package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
)

// newHeldFixture creates holds without a lock request, so that tests can act during newHeld.
type newHeldFixture struct {
	client *Client
	tokens []holdfast.Token
}

func startNewHeldFixture(t *testing.T) newHeldFixture {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler()) // no hold lives long enough to be renewed
	t.Cleanup(server.Close)
	c, err := New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return newHeldFixture{client: c, tokens: []holdfast.Token{{Key: "x", Version: 1}}}
}

func (f newHeldFixture) newHeld(ctx context.Context, ttl time.Duration) *Held {
	req := f.client.newHoldRequest(holdfast.Keys("x"), []Option{UID("me"), Exp(time.Hour)})
	return f.client.newHeld(ctx, req, nil, f.tokens, ttl, clock.Now())
}

// Another goroutine with the same uid can find a hold as soon as it is registered. This test ends
// the hold at that moment, as Unlock does.
//
// To hit the moment, it queues both goroutines on owners.mu and starves them. A starving mutex is
// handed directly to the next waiter, which then runs before newHeld continues. The sleeps only make
// that order likely; the test must pass in any order.
func TestHoldCanEndAsSoonAsItIsRegistered(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	f := startNewHeldFixture(t)
	owners := &f.client.owners
	for range 20 {
		created, ended := make(chan *Held), make(chan struct{})
		owners.mu.Lock()
		go func() { created <- f.newHeld(t.Context(), time.Hour) }()
		time.Sleep(2 * time.Millisecond)
		go func() {
			defer close(ended)
			found := owners.unlocking("me", f.tokens)
			for len(found) == 0 {
				runtime.Gosched()
				found = owners.unlocking("me", f.tokens)
			}
			found[0].endAs(ErrUnlocked)
		}()
		time.Sleep(2 * time.Millisecond)
		owners.mu.Unlock()
		owners.mu.Lock() // the first waiter wakes up in vain, and switches the mutex to starvation mode
		time.Sleep(2 * time.Millisecond)
		owners.mu.Unlock()

		<-ended
		h := <-created
		h.extending.Wait()
		if err := h.Err(); !errors.Is(err, ErrUnlocked) {
			t.Fatalf("the hold ended with %v, want ErrUnlocked", err)
		}
	}
}

// childWatcher is a context that closes childEnded when the context derived from it is canceled.
// Package context registers a derived context through the AfterFunc method.
type childWatcher struct {
	context.Context
	childEnded chan struct{}
}

func (childWatcher) Value(any) any { return nil } // hides the embedded context from package context

func (w childWatcher) AfterFunc(func()) (stop func() bool) {
	return func() bool {
		close(w.childEnded)
		return true
	}
}

// The expiry timer must exist before the hold is registered. This test blocks the registration, and
// lets the timer end the hold in the meantime.
func TestHoldCanExpireBeforeItIsRegistered(t *testing.T) {
	f := startNewHeldFixture(t)
	ctx := childWatcher{Context: t.Context(), childEnded: make(chan struct{})}
	created := make(chan *Held)
	f.client.owners.mu.Lock()
	go func() { created <- f.newHeld(ctx, 0) }()
	select {
	case <-ctx.childEnded:
	case <-time.After(time.Minute):
		t.Error("the hold did not expire before its registration, want its timer to be running by then")
	}
	f.client.owners.mu.Unlock()

	h := <-created
	h.extending.Wait()
	if err := h.Err(); !errors.Is(err, ErrNotExtended) {
		t.Errorf("the hold ended with %v, want ErrNotExtended", err)
	}
	if owners, holds := len(f.client.owners.byUID), f.client.caller.Holds.Load(); owners != 0 || holds != 0 {
		t.Errorf("the client still counts %d owners and %d holds, want none", owners, holds)
	}
}
