package client_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/storeapi"
)

// outcomes returns the outcome and the note of each run on the key x, oldest first.
func (w *world) outcomes() (runs []string) {
	w.t.Helper()
	h, err := w.store.History(w.t.Context(), holdfast.HistoryRequest{Key: "x"}, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, hold := range slices.Backward(h.Holds) {
		if hold.Outcome != "" {
			runs = append(runs, fmt.Sprintf("%s|%s", hold.Outcome, hold.Note))
		}
	}
	return runs
}

func TestEveryRunOfOnceHasAnOutcome(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		note := client.Note("nightly")
		secret := fmt.Errorf("secret: %w", &fs.PathError{Path: "secret", Err: fs.ErrNotExist})
		ran, err := j.once(func(context.Context) error { return secret }, note)
		wantOnce(t, "failure", ran, true, err, secret)

		func() {
			defer func() {
				if got := recover(); got != "secret" {
					t.Errorf("recovered %v, want the panic of the work", got)
				}
			}()
			_, _ = j.once(func(context.Context) error { panic("secret") })
		}()

		ran, err = j.once(func(ctx context.Context) error {
			_, err := w.store.Force(ctx, holdfast.ForceRequest{Key: "x"})
			return errors.Join(secret, err)
		})
		wantOnce(t, "force-released", ran, true, err, client.ErrLost)

		ran, err = j.once(func(context.Context) error {
			if runs := w.outcomes(); runs[len(runs)-1] != "running|nightly" {
				t.Errorf("during the work: got %q, want a running run with the user's note", runs)
			}
			return nil
		}, note, client.Wait(0))
		wantOnce(t, "success", ran, true, err, nil)

		ran, err = j.once(succeeds, note)
		wantOnce(t, "skipped", ran, false, err, nil)

		want := []string{
			"failed|failed with error *fs.PathError: nightly",
			"failed|failed with error panic",
			"lost|",
			"succeeded|nightly",
			"skipped|skipped (already done): nightly",
		}
		if got := w.outcomes(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestOnceRecordsACancellationWithALongNote(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := w.client.Once(ctx, "x", night, func(ctx context.Context, _ []holdfast.Token) error {
			cancel()
			<-ctx.Done()
			return context.Canceled
		}, client.Note(strings.Repeat("é", holdfast.MaxNote)))
		const want = "failed|failed with error context.Canceled: éé"
		if got := w.outcomes(); !errors.Is(err, context.Canceled) || len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %v and the runs %q, want one that starts with %q", err, got, want)
		}
	})
}

// The request that records a failure has a TTL of 1 ms, which must not shorten the lease.
func TestRecordingAFailureDoesNotShortenTheLock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		ran, err := j.once(func(context.Context) error { return errCanceled }, client.AtLeast(time.Minute))
		wantOnce(t, "failure", ran, true, err, errCanceled)
		time.Sleep(59 * time.Second)
		if locked, err := w.store.Check(t.Context(), []string{"x"}); !locked || err != nil {
			t.Errorf("after 59 s: locked is %t, %v; want the key locked for a minute", locked, err)
		}
	})
}

// unnoting is a store that rejects requests to record an outcome, unless rejection is nil.
type unnoting struct {
	storeapi.Store
	rejection error
}

func (s unnoting) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if req.Exp == jobs.NoteTTL && s.rejection != nil {
		return holdfast.Grant{}, s.rejection
	}
	return s.Store.Lock(ctx, req)
}

func (s unnoting) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

func TestFailureAndUnlockShareTheirTime(t *testing.T) {
	const limit = 5100 * time.Millisecond
	for name, try := range map[string]struct {
		down               time.Duration // how long all servers refuse connections
		stalled            string        // a server that stops responding
		latency            time.Duration
		rejection          error // the response to the request that records the failure
		recorded, unlocked bool
		takes              time.Duration // at most
	}{
		"healthy":          {recorded: true, unlocked: true},
		"short restart":    {down: 3500 * time.Millisecond, recorded: true, unlocked: true, takes: 4 * time.Second},
		"long restart":     {down: time.Minute, takes: limit},
		"stalled server":   {stalled: "two", recorded: true, unlocked: true, takes: limit},
		"slow servers":     {latency: 1200 * time.Millisecond, recorded: true, unlocked: true, takes: limit},
		"busy servers":     {rejection: &holdfast.Error{Code: holdfast.CodeLimit, Busy: true}, unlocked: true},
		"note never works": {rejection: &holdfast.Error{Code: holdfast.CodeUnavailable}, unlocked: true, takes: limit},
	} {
		for _, plain := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/plain=%t", name, plain), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T, w *world) {
					for _, host := range []string{"two", "three"} {
						w.network.serve(t, host, unnoting{w.store, try.rejection})
					}
					dialer := &trackingDialer{dialNext: w.network.dial}
					transport := w.network.transport(t)
					transport.DialContext = dialer.dial
					w.client = connectWith(t, client.Options{Transport: transport, Plain: plain}, "two", "three")
					j := job{world: w}
					var failed time.Time
					ran, err := j.once(func(context.Context) error {
						w.network.standStill(try.stalled)
						w.network.slow(try.latency)
						if try.down > 0 {
							dialer.refuse.Store(true)
							dialer.closeAll()
							time.AfterFunc(try.down, func() { dialer.refuse.Store(false) })
						}
						failed = time.Now()
						return errCanceled
					})
					wantOnce(t, "failure", ran, true, err, errCanceled)
					if took := time.Since(failed); took > try.takes {
						t.Errorf("Once returned after %v, want at most %v", took, try.takes)
					}
					if runs := w.outcomes(); len(runs) != 1 || strings.HasPrefix(runs[0], "failed|") != try.recorded {
						t.Errorf("got the runs %q, want one whose failure is recorded: %t", runs, try.recorded)
					}
					if unlocked := w.holder() == ""; unlocked != try.unlocked {
						t.Errorf("unlocked is %t, want %t", unlocked, try.unlocked)
					}
					w.network.standStill("")
					w.network.slow(0)
					time.Sleep(time.Minute) // let background calls finish
				})
			})
		}
	}
}
