package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

var errTooSlow = errors.New("the report takes too long")

// A call with a deadline does not wait for a stalled server. Its cleanup continues in the
// background.
func TestCallsReturnAtTheirDeadline(t *testing.T) {
	const deadline = time.Second
	nothing := func(context.Context, []holdfast.Token) error { return nil }
	for name, call := range map[string]func(ctx context.Context, w *world) error{
		"Lock":       func(ctx context.Context, w *world) error { return lockAsMe(w.t)(ctx, w.client) },
		"Hold":       func(ctx context.Context, w *world) error { return holding(w.t)(ctx, w.client) },
		"with a uid": func(ctx context.Context, w *world) error { return holdAsMe(w.t)(ctx, w.client) },
		"Do":         func(ctx context.Context, w *world) error { return w.client.Do(ctx, holdfast.Keys("x"), nothing) },
		"Wait(0)": func(ctx context.Context, w *world) error {
			return w.client.Do(ctx, holdfast.Keys("x"), nothing, client.Wait(0))
		},
		"Slot":     func(ctx context.Context, w *world) error { _, _, err := w.client.Slot(ctx, "x", 3); return err },
		"Campaign": func(ctx context.Context, w *world) error { _, err := w.client.Election("x").Campaign(ctx); return err },
		"Check":    func(ctx context.Context, w *world) error { _, err := w.client.Check(ctx, []string{"x"}); return err },
		"Lead": func(ctx context.Context, w *world) error {
			return w.client.Election("x").Lead(ctx, func(context.Context, holdfast.Token) error { return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			onEachTransport(t, func(t *testing.T, w *world) {
				check(t, w.client)
				w.network.standStill("one")
				ctx, cancel := context.WithTimeoutCause(t.Context(), deadline, errTooSlow)
				defer cancel()
				began := time.Now()
				err := call(ctx, w)
				if took := time.Since(began); took > deadline+100*time.Millisecond {
					t.Errorf("it returned after %v", took)
				}
				if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, errTooSlow) {
					t.Errorf("%v; want the deadline and its cause", err)
				}
				w.network.standStill("")
			})
		})
	}
}

func TestWorkReturnsAtItsDeadlineWhenTheServerStandsStill(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err := w.client.Do(ctx, holdfast.Keys("x"), func(context.Context, []holdfast.Token) error {
			w.network.standStill("one")
			return nil
		}, client.Exp(time.Hour))
		if took := time.Since(began); err != nil || took > 1100*time.Millisecond {
			t.Errorf("%v after %v", err, took)
		}
		time.Sleep(time.Minute)
		w.network.standStill("")
		time.Sleep(20 * time.Second)
		if w.holder() != "" {
			t.Error("the key stays locked")
		}
	})
}

func TestUnlockSaysWhyItsContextHasEnded(t *testing.T) {
	for name, release := range releases {
		for _, ended := range []bool{false, true} {
			for _, atLeast := range []time.Duration{0, time.Minute} {
				t.Run(fmt.Sprintf("%s, ended before: %t, at least %v", name, ended, atLeast), func(t *testing.T) {
					onEachTransport(t, func(t *testing.T, w *world) {
						held := w.hold(client.Exp(time.Hour), client.AtLeast(atLeast))
						w.network.standStill("one")
						deadline, cancel := context.WithTimeoutCause(t.Context(), time.Second, errTooSlow)
						defer cancel()
						cancelled, stop := context.WithCancelCause(t.Context())
						if ended {
							<-deadline.Done()
							stop(errTooSlow)
						} else {
							time.AfterFunc(time.Second, func() { stop(errTooSlow) })
						}
						if err := release(deadline, w.client, held); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, errTooSlow) {
							t.Errorf("after a deadline: %v", err)
						}
						if err := release(cancelled, w.client, held); !errors.Is(err, errTooSlow) {
							t.Errorf("after a cancellation: %v", err)
						}
						w.network.standStill("")
					})
				})
			}
		}
	}
}
