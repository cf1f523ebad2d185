package client_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
)

func TestLeadCampaignsUntilItsContextEnds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancelCause(t.Context())
		var versions []uint64
		done := make(chan error, 1)
		go func() {
			done <- w.client.Election("x", client.Exp(10*time.Second)).Lead(ctx, func(ctx context.Context, token holdfast.Token) error {
				versions = append(versions, token.Version)
				if len(versions) == 3 {
					return nil // resigns
				}
				<-ctx.Done()
				return context.Cause(ctx) // expected after the end of the leadership
			})
		}()
		time.Sleep(time.Minute)
		w.store.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
		time.Sleep(time.Minute)
		w.network.setCut(true) // for longer than the patience of the client
		time.Sleep(time.Minute)
		if w.holder() != "" {
			t.Error("the key is held during the outage")
		}
		w.network.setCut(false)
		time.Sleep(time.Minute)
		synctest.Wait()
		if len(versions) != 4 || w.holder() == "" {
			t.Errorf("leaderships: %v, holder %q; want 4 of them, and a leader", versions, w.holder())
		}
		cancel(errCanceled)
		if err := <-done; !errors.Is(err, errCanceled) || w.holder() != "" {
			t.Errorf("Lead: %v, holder %q", err, w.holder())
		}
		for i := 1; i < len(versions); i++ {
			if versions[i] <= versions[i-1] {
				t.Errorf("versions do not grow: %v", versions)
			}
		}
		synctest.Wait()
	})
}

func TestLeadReturnsErrorsThatACampaignDoesNotChange(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		failed := errors.New("failed")
		err := w.client.Election("x").Lead(t.Context(), func(context.Context, holdfast.Token) error { return failed })
		if err != failed || w.holder() != "" {
			t.Errorf("Lead: %v, holder %q", err, w.holder())
		}
		err = w.client.Election("").Lead(t.Context(), func(context.Context, holdfast.Token) error { return nil })
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("without a key: %v", err)
		}
	})
}

func TestLeadWarnsOnceAboutWorkThatReturnsImmediately(t *testing.T) {
	for duration, want := range map[time.Duration]int{0: 1, time.Second: 0} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			var log strings.Builder
			before := slog.Default()
			slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
			defer slog.SetDefault(before)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := w.client.Election("x").Lead(ctx, func(context.Context, holdfast.Token) error {
				time.Sleep(duration)
				return nil
			})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Lead: %v; want the error of its context", err)
			}
			if got := strings.Count(log.String(), "returns immediately"); got != want {
				t.Errorf("work of %v: %d warnings; want %d. The log is %q", duration, got, want, log.String())
			}
		})
	}
}
