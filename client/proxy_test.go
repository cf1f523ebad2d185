package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/bubble"
)

// losesAnswer drops the response to the first lock request, by canceling the call's context once
// the server has granted it.
type losesAnswer struct {
	http.RoundTripper
	cancel context.CancelCauseFunc
	lost   atomic.Bool
}

func (l *losesAnswer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/lock" || l.lost.Swap(true) {
		return l.RoundTripper.RoundTrip(r)
	}
	response, err := l.RoundTripper.RoundTrip(r.Clone(context.Background()))
	if err != nil {
		return nil, err
	}
	response.Body.Close()
	l.cancel(errCanceled)
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestGrantWhoseAnswerAProxyDroppedIsNotLeftBehind(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		newClient := func() (*client.Client, context.Context) {
			ctx, cancel := context.WithCancelCause(t.Context())
			transport := &losesAnswer{RoundTripper: w.network.transport(t), cancel: cancel}
			return connectWith(t, client.Options{Transport: transport, Plain: true}, "one"), ctx
		}

		c, ctx := newClient()
		grant, err := c.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		if !errors.Is(err, errCanceled) || w.holder() != "" {
			t.Fatalf("Lock: %v, %v; the holder is %q", grant, err, w.holder())
		}

		c, ctx = newClient()
		if held, err := c.Hold(ctx, holdfast.Keys("x"), client.Exp(time.Hour)); !errors.Is(err, errCanceled) {
			t.Fatalf("Hold: %v, %v; want the cause of ctx", held, err)
		}
		if w.holder() != "" {
			t.Errorf("%s still holds the key", w.holder())
		}
	})
}

// cutsOff is a proxy that times out requests that get no response, as nginx does after 60 s.
type cutsOff struct {
	http.RoundTripper
	after time.Duration
	count atomic.Int64
}

func (c *cutsOff) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/stream" {
		return nil, errReset
	}
	ctx, cancel := context.WithCancel(r.Context())
	timer := time.AfterFunc(c.after, func() { c.count.Add(1); cancel() })
	response, err := c.RoundTripper.RoundTrip(r.WithContext(ctx))
	if !timer.Stop() {
		return &http.Response{
			StatusCode: http.StatusGatewayTimeout,
			Body:       http.NoBody,
		}, nil
	}
	return response, err
}

func TestWaitingRequestIsRenewedBeforeAProxyCutsItOff(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first := w.hold()
		proxy := &cutsOff{RoundTripper: w.network.transport(t), after: time.Minute}
		order := make(chan string, 2)
		wait := func(name string, c *client.Client) {
			held, err := c.Hold(t.Context(), holdfast.Keys("x"), client.Note(name))
			if err != nil {
				t.Errorf("%s: %v", name, err)
				return
			}
			order <- name
			held.Unlock(t.Context())
		}
		go wait("behind the proxy", connectWith(t, client.Options{Transport: proxy}, "one"))
		time.Sleep(10 * time.Second)
		go wait("later", w.client)
		time.Sleep(10 * time.Minute)
		first.Unlock(t.Context())
		if got := <-order; got != "behind the proxy" {
			t.Errorf("%q was granted first: the queue position was lost", got)
		}
		<-order
		if n := proxy.count.Load(); n != 0 {
			t.Errorf("the proxy cut off %d requests", n)
		}
		synctest.Wait()
	})
}

func TestWaitBehindAProxyWithAShortTimeoutIsNotTakenForAnOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		first := w.hold()
		proxy := &cutsOff{RoundTripper: w.network.transport(t), after: 12 * time.Second}
		c := connectWith(t, client.Options{Transport: proxy, Patience: 5 * time.Second}, "one")
		time.AfterFunc(10*time.Minute, func() { first.Unlock(context.Background()) })
		held, err := c.Hold(t.Context(), holdfast.Keys("x"))
		if err != nil {
			t.Fatal(err)
		}
		held.Unlock(t.Context())
		if n := proxy.count.Load(); n != 1 {
			t.Errorf("the proxy cut off %d requests; want 1, from which the client learns the timeout", n)
		}
	})
}

// A server with --max-wait ends each wait early.
func TestWaitContinuesWhenTheServerEndsItEarly(t *testing.T) {
	early := line{status: 409, body: `{"error":"locked","message":"x","blockers":[]}`, after: 20 * time.Second}
	bubble.Test(t, func(t *testing.T) {
		s := &script{alive: true, lines: []line{early, early, isGranted}}
		c := connectWith(t, client.Options{Transport: s, Plain: true}, "a")
		if _, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Minute}); err != nil {
			t.Error(err)
		}
		s = &script{alive: true, lines: []line{early}}
		c = connectWith(t, client.Options{Transport: s, Plain: true}, "a")
		began := time.Now()
		_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Minute})
		if holdfast.ErrorCode(err) != holdfast.CodeLocked || time.Since(began) != time.Minute {
			t.Errorf("%v after %v; want locked after 1m", err, time.Since(began))
		}
	})
}

// A node that loses its leader rejects waiting requests but still responds to pings. The client
// must fail over to the next node.
func TestWaitGoesToTheNextServerWhenOneRefusesIt(t *testing.T) {
	rejected := isUnclear
	rejected.after = 10 * time.Second
	bubble.Test(t, func(t *testing.T) {
		s := &script{alive: true, lines: []line{rejected, isGranted}}
		c := connectWith(t, client.Options{Transport: s, Plain: true}, "a", "b")
		_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Minute})
		if err != nil || s.hosts() != "a b" {
			t.Errorf("asked %s: %v", s.hosts(), err)
		}
	})
}

func TestCallsThatWereCutOffTogetherShareAPing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var pings, locks atomic.Int64
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			s := &script{alive: true, lines: []line{isGranted}}
			if r.URL.Path == "/ping" {
				pings.Add(1)
				time.Sleep(100 * time.Millisecond)
			} else if locks.Add(1) <= 1000 {
				s.lines = []line{{err: errReset, after: 3 * time.Second}}
			}
			return s.RoundTrip(r)
		})
		c := connectWith(t, client.Options{Transport: transport, Plain: true}, "a")
		together(t, 1000, func(int) error {
			_, err := c.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Wait: time.Minute})
			return err
		})
		if n := pings.Load(); n != 1 {
			t.Errorf("the server was pinged %d times; want once", n)
		}
	})
}

// The process may be about to end after a cancellation. After a deadline a caller is waiting.
func TestUnlockContinuesAfterItsContextEnded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		var refuseUntil time.Time
		network := w.network.transport(t)
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/unlock" && time.Now().Before(refuseUntil) {
				return nil, errRefused
			}
			return network.RoundTrip(r)
		})
		c := connectWith(t, client.Options{Transport: transport, Plain: true}, "one")
		after := func(d time.Duration) func() (context.Context, context.CancelFunc) {
			return func() (context.Context, context.CancelFunc) {
				ctx, cancel := context.WithCancel(t.Context())
				if d == 0 {
					cancel()
				}
				time.AfterFunc(d, cancel)
				return ctx, cancel
			}
		}
		deadline := func(d time.Duration) func() (context.Context, context.CancelFunc) {
			return func() (context.Context, context.CancelFunc) { return context.WithTimeout(t.Context(), d) }
		}
		for name, test := range map[string]struct {
			end    func() (context.Context, context.CancelFunc)
			within time.Duration
			err    error
		}{
			"cancelled before":      {after(0), 5 * time.Second, nil},
			"cancelled during call": {after(time.Second), 5 * time.Second, nil},
			"deadline before":       {deadline(0), 100 * time.Millisecond, context.DeadlineExceeded},
			"deadline during call":  {deadline(time.Second), 1100 * time.Millisecond, context.DeadlineExceeded},
		} {
			held, err := c.Hold(t.Context(), holdfast.Keys("x"))
			if err != nil {
				t.Fatal(err)
			}
			refuseUntil = time.Now().Add(2 * time.Second)
			ctx, cancel := test.end()
			began := time.Now()
			if err := held.Unlock(ctx); !errors.Is(err, test.err) || time.Since(began) > test.within {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
			time.Sleep(5 * time.Second) // the call continues in the background
			if w.holder() != "" {
				t.Errorf("%s: the key is held by %q", name, w.holder())
			}
			cancel()
		}
	})
}

// repeatsUnlock is a proxy that sends each unlock request twice and returns the second response.
type repeatsUnlock struct{ http.RoundTripper }

func (r repeatsUnlock) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Path == "/unlock" {
		first := request.Clone(request.Context())
		first.Body, _ = request.GetBody()
		response, err := r.RoundTripper.RoundTrip(first)
		if err != nil {
			return nil, err
		}
		response.Body.Close()
	}
	return r.RoundTripper.RoundTrip(request)
}

func TestUnlockThatAProxyRepeatsIsNotALostHold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		c := connectWith(t, client.Options{Transport: repeatsUnlock{w.network.transport(t)}, Plain: true}, "one")
		for forced, want := range map[bool]error{false: nil, true: client.ErrEnded} {
			err := c.Do(t.Context(), holdfast.Keys("x", "y"), func(context.Context, []holdfast.Token) error {
				if forced {
					w.store.Force(t.Context(), holdfast.ForceRequest{Key: "y"})
				}
				return nil
			})
			if !errors.Is(err, want) {
				t.Errorf("released by force before: %t; Do returns %v; want %v", forced, err, want)
			}
		}
	})
}

func TestDoReturnsWhenALostHoldHasEnded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		const exp = 3 * time.Second
		began := time.Now()
		err := w.client.Do(t.Context(), holdfast.Keys("x"), func(ctx context.Context, _ []holdfast.Token) error {
			w.network.setCut(true)
			<-ctx.Done()
			return context.Cause(ctx)
		}, client.Exp(exp))
		if !errors.Is(err, client.ErrLost) || time.Since(began) > exp {
			t.Errorf("%v after %v; want ErrLost within %v", err, time.Since(began), exp)
		}
	})
}

func TestExpOfZeroIsTheDefaultAndTooShortIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held, err := w.client.Hold(t.Context(), holdfast.Keys("x"), client.Exp(0))
		if err != nil || held.Left() != 9*time.Second {
			t.Fatalf("Exp(0): %v, %v left; want 9s of 10s", err, held.Left())
		}
		held.Unlock(t.Context())
		for _, exp := range []time.Duration{30, time.Millisecond - 1, -time.Second} {
			if _, err := w.client.Hold(t.Context(), holdfast.Keys("x"), client.Exp(exp)); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
				t.Errorf("Exp(%v): %v", exp, err)
			}
		}
	})
}

func TestDoWithinDoOnTheSameKeyIsRefused(t *testing.T) {
	shared := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}
	for name, test := range map[string]struct {
		outer, inner []holdfast.Ask
		options      []client.Option
		want         holdfast.Code
	}{
		"same key":           {holdfast.Keys("x"), holdfast.Keys("y", "x"), nil, holdfast.CodeDeadlock},
		"shared, then alone": {shared, holdfast.Keys("x"), nil, holdfast.CodeDeadlock},
		"other key":          {holdfast.Keys("x"), holdfast.Keys("y"), nil, ""},
		"both shared":        {shared, shared, nil, ""},
		"same owner":         {holdfast.Keys("x"), holdfast.Keys("x"), []client.Option{client.UID("u")}, ""},
		"without a wait":     {holdfast.Keys("x"), holdfast.Keys("x"), []client.Option{client.Wait(0)}, holdfast.CodeLocked},
	} {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				err := w.client.Do(t.Context(), test.outer, func(ctx context.Context, _ []holdfast.Token) error {
					return w.client.Do(ctx, holdfast.Keys("between"), func(ctx context.Context, _ []holdfast.Token) error {
						return w.client.Do(ctx, test.inner, func(context.Context, []holdfast.Token) error { return nil }, test.options...)
					})
				}, test.options...)
				if holdfast.ErrorCode(err) != test.want {
					t.Errorf("got %v; want code %q", err, test.want)
				}
			})
		})
	}
}

func TestDoWithinDoIsRefusedWithADerivedContext(t *testing.T) {
	for name, derive := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"value": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithValue(ctx, t, t), func() {}
		},
		"cancel": context.WithCancel,
		"timeout": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, time.Minute)
		},
		"both": func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			ctx, stop := context.WithTimeoutCause(context.WithValue(ctx, t, t), time.Minute, errCanceled)
			return ctx, func() { stop(); cancel() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				err := w.client.Do(t.Context(), holdfast.Keys("x"), func(ctx context.Context, _ []holdfast.Token) error {
					ctx, cancel := derive(ctx)
					defer cancel()
					return w.client.Do(ctx, holdfast.Keys("x"), func(context.Context, []holdfast.Token) error { return nil })
				})
				if holdfast.ErrorCode(err) != holdfast.CodeDeadlock {
					t.Errorf("got %v; want code %q", err, holdfast.CodeDeadlock)
				}
			})
		})
	}
}

func TestDoWithinDoMayWaitWhenItsContextOutlivesTheHold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		later := make(chan error, 1)
		err := w.client.Do(t.Context(), holdfast.Keys("x"), func(ctx context.Context, _ []holdfast.Token) error {
			go func() {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
				defer cancel()
				later <- w.client.Do(ctx, holdfast.Keys("x"), func(context.Context, []holdfast.Token) error { return nil })
			}()
			time.Sleep(time.Second)
			return nil
		})
		if err := errors.Join(err, <-later); err != nil {
			t.Error(err)
		}
	})
}
