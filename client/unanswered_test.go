package client_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
)

// losesUnlock receives the first unlock, but passes it on only when the test says so.
type losesUnlock struct {
	http.RoundTripper
	received chan *http.Request
}

func (l losesUnlock) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/unlock") {
		select {
		case l.received <- r.Clone(context.WithoutCancel(r.Context())):
			<-r.Context().Done()
			return nil, r.Context().Err()
		default:
		}
	}
	return l.RoundTripper.RoundTrip(r)
}

func TestLateUnlockEndsNoNewerHold(t *testing.T) {
	for name, again := range map[string]func(c *client.Client, req holdfast.LockRequest, _ []holdfast.Token) error{
		"locked": func(c *client.Client, req holdfast.LockRequest, _ []holdfast.Token) error {
			_, err := c.Lock(t.Context(), req)
			return err
		},
		"extended, then locked": func(c *client.Client, req holdfast.LockRequest, tokens []holdfast.Token) error {
			extension, err := c.Extend(t.Context(), holdfast.ExtendRequest{UID: req.UID, Tokens: tokens})
			if err != nil || len(extension.Lost) != len(tokens) {
				t.Errorf("Extend after an unlock = %+v, %v; want the tokens to be lost", extension, err)
			}
			_, err = c.Lock(t.Context(), req)
			return err
		},
	} {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			url := serve(t, store(t))
			transport := losesUnlock{&http.Transport{}, make(chan *http.Request, 1)}
			t.Cleanup(transport.RoundTripper.(*http.Transport).CloseIdleConnections)
			c := connectWith(t, client.Options{Plain: true, Patience: -1, Transport: transport}, url)
			req := holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("a")}
			grant, err := c.Lock(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			hasty, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if _, err := c.Unlock(hasty, holdfast.UnlockRequest{UID: "me", Tokens: grant.Tokens}); err == nil {
				t.Fatal("Unlock succeeded without an answer")
			}
			if err := again(c, req, grant.Tokens); err != nil {
				t.Fatal(err)
			}
			response, err := transport.RoundTripper.RoundTrip(<-transport.received)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if _, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "other", Keys: req.Keys}); holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Errorf("another owner locks the key: %v; want %s", err, holdfast.CodeLocked)
			}
		})
	}
}

// delaysUnlock returns a transport that delivers the first unlock only after delay, even if the
// client has closed the connection by then.
func (w *world) delaysUnlock(delay time.Duration) http.RoundTripper {
	network := w.network.transport(w.t)
	var delayed atomic.Bool
	return roundTrip(func(r *http.Request) (*http.Response, error) {
		if r.URL.Path != "/unlock" || delayed.Swap(true) {
			return network.RoundTrip(r)
		}
		late := r.Clone(context.WithoutCancel(r.Context()))
		select {
		case <-time.After(delay):
			return network.RoundTrip(r)
		case <-r.Context().Done():
			time.AfterFunc(delay, func() {
				if response, err := network.RoundTrip(late); err == nil {
					response.Body.Close()
				}
			})
			return nil, r.Context().Err()
		}
	})
}

func TestLockDoesNotOvertakeAnUnlockInFlight(t *testing.T) {
	for name, unlock := range map[string]func(ctx context.Context, c *client.Client, held *client.Held){
		"Held.Unlock": func(ctx context.Context, _ *client.Client, held *client.Held) { held.Unlock(ctx) },
		"Client.Unlock": func(ctx context.Context, c *client.Client, held *client.Held) {
			c.Unlock(ctx, holdfast.UnlockRequest{UID: held.UID(), Tokens: held.Tokens()})
		},
	} {
		// The unlock arrives in time, or after the client has retried it or has given it up.
		for _, delay := range []time.Duration{time.Second, 10 * time.Second} {
			for _, deadline := range []time.Duration{500 * time.Millisecond, time.Minute} {
				t.Run(fmt.Sprintf("%s/delay=%v/deadline=%v", name, delay, deadline), func(t *testing.T) {
					inVirtualTime(t, func(t *testing.T, w *world) {
						w.client = connectWith(t, client.Options{Plain: true, Transport: w.delaysUnlock(delay)}, "one")
						first := w.hold(client.UID("me"), client.Exp(time.Hour))
						ctx, cancel := context.WithTimeout(t.Context(), deadline)
						defer cancel()
						go unlock(ctx, w.client, first)
						synctest.Wait()
						second := w.hold(client.UID("me"), client.Exp(time.Hour))
						time.Sleep(time.Minute)
						w.wantHeld(second)
					})
				})
			}
		}
	}
}

func TestHoldThatOverlapsAnUnlockOfItsOwnerGetsANewToken(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.client = connectWith(t, client.Options{Plain: true, Transport: w.delaysUnlock(time.Second)}, "one")
		first := w.hold(client.UID("me"), client.Exp(time.Hour))
		w.network.slow(100 * time.Millisecond)
		time.AfterFunc(50*time.Millisecond, func() { first.Unlock(t.Context()) })
		second := w.hold(client.UID("me"), client.Exp(time.Hour))
		time.Sleep(time.Minute)
		w.wantHeld(second)
	})
}

func TestUnlockInFlightDelaysNoOtherKeyOrOwner(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.client = connectWith(t, client.Options{Plain: true, Transport: w.delaysUnlock(time.Second)}, "one")
		go w.hold(client.UID("me")).Unlock(t.Context())
		synctest.Wait()
		began := time.Now()
		if _, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("y")}); err != nil {
			t.Errorf("Lock of another key: %v", err)
		}
		// With this many owners, some almost certainly hash to the same shard as "me".
		for i := range 1000 {
			_, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: fmt.Sprint("other-", i), Keys: holdfast.Keys("x")})
			if holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Fatalf("Lock of another owner: %v; want %s", err, holdfast.CodeLocked)
			}
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the calls took %v; want no delay", took)
		}
		time.Sleep(time.Minute)
	})
}
