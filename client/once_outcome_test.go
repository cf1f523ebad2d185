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
