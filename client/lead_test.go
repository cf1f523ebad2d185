package client_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/logtest"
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

// leadWarnings runs a candidate that must not be elected, and stops it after d. It returns the
// lines that were logged at the default level.
func leadWarnings(t *testing.T, election *client.Election, d time.Duration) []string {
	t.Helper()
	recordLog(t, &logRecorder{}) // restores the default logger when the test ends
	var log logtest.Log
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	time.AfterFunc(d, cancel)
	err := election.Lead(ctx, func(context.Context, holdfast.Token) error { return errors.New("elected") })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Lead: %v; want the error of its context", err)
	}
	return slices.Collect(strings.Lines(log.String()))
}

func TestLeadWarnsAtMostOnceAMinuteWhileNoServerIsReachable(t *testing.T) {
	const outage = 4 * time.Minute
	faults := map[string]struct {
		connect func(t *testing.T, w *world) *client.Client
		reason  string
	}{
		"closed port": {func(t *testing.T, w *world) *client.Client { return w.network.client(t, "wrong") }, "refused"},
		"unresolvable name": {func(t *testing.T, w *world) *client.Client {
			dial := func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", Name: "wrong", IsNotFound: true}}
			}
			return connectWith(t, client.Options{Transport: &http.Transport{DialContext: dial}}, "wrong")
		}, "no such host"},
		"silent server": {func(t *testing.T, w *world) *client.Client {
			w.network.standStill("one")
			return w.client
		}, "one does not answer"},
		"server that falls silent during the wait": {func(t *testing.T, w *world) *client.Client {
			if _, err := w.store.Lock(t.Context(), holdfast.LockRequest{UID: "leader", Keys: holdfast.Keys("x"), Exp: time.Hour}); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(500*time.Millisecond, func() { w.network.standStill("one") })
			return w.client
		}, "one does not answer"},
	}
	for name, fault := range faults {
		for wait, options := range map[string][]client.Option{"default wait": nil, "short wait": {client.Wait(time.Second)}} {
			t.Run(name+", "+wait, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T, w *world) {
					last := time.Now()
					warnings := leadWarnings(t, fault.connect(t, w).Election("x", options...), outage)
					if len(warnings) < 3 {
						t.Errorf("got %d warnings in %v, want at least 3: %q", len(warnings), outage, warnings)
					}
					for i, line := range warnings {
						stamp, rest, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
						if !strings.HasPrefix(rest, "level=WARN") || !strings.Contains(rest, "key=x err=") || !strings.Contains(rest, fault.reason) {
							t.Errorf("got %q, want a warning with the key and %q", line, fault.reason)
						}
						at, err := time.Parse(time.RFC3339, stamp)
						if err != nil {
							t.Fatal(err)
						}
						if gap := at.Sub(last); i == 0 && gap > time.Minute || i > 0 && gap < time.Minute {
							t.Errorf("warning %d came after %v, want the first within a minute and then at most one a minute", i, gap)
						}
						last = at
					}
				})
			})
		}
	}
}

func TestLeadIsQuietWhileAnotherCandidateLeads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		w.hold()
		for _, options := range [][]client.Option{nil, {client.Wait(time.Second)}, {client.Wait(0)}} {
			if warnings := leadWarnings(t, w.client.Election("x", options...), 3*time.Minute); len(warnings) > 0 {
				t.Errorf("a standby logged %q, want nothing", warnings)
			}
		}
	})
}

func TestLeadIsQuietWhenItIsStoppedDuringACampaign(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		if warnings := leadWarnings(t, w.network.client(t, "wrong").Election("x"), defaultPatience/2); len(warnings) > 0 {
			t.Errorf("a stopped candidate logged %q, want nothing", warnings)
		}
	})
}
