package holdfasttest_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

// scheduleWithLimit runs the job "report" at half past each hour, with a time limit of 10 minutes.
func scheduleWithLimit(ctx context.Context, t *testing.T, server *holdfasttest.Server, work func(context.Context, time.Time) error) {
	withTokens := func(ctx context.Context, _ []holdfast.Token, at time.Time) error { return work(ctx, at) }
	if err := server.Client().Schedule(ctx, "report", "30 * * * * UTC", withTokens, client.TimeLimit(10*time.Minute)); err != nil {
		t.Errorf("Schedule returned %v, want nil", err)
	}
}

func TestStandbyTakesOverAHungScheduledRun(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		var hungStarts, standbyStarts []string
		var stopped string
		var hung sync.WaitGroup
		hung.Go(func() {
			scheduleWithLimit(ctx, t, server, func(context.Context, time.Time) error {
				hungStarts = append(hungStarts, time.Now().UTC().Format("15:04"))
				time.Sleep(3 * time.Hour)
				return nil
			})
			stopped = time.Now().UTC().Format("15:04")
		})
		time.Sleep(31 * time.Minute)
		scheduleWithLimit(ctx, t, server, func(context.Context, time.Time) error {
			standbyStarts = append(standbyStarts, time.Now().UTC().Format("15:04"))
			return nil
		})
		hung.Wait()
		if len(standbyStarts) != 2 || standbyStarts[0] < "00:43" || standbyStarts[0] > "00:45" {
			t.Errorf("the standby started at %q, want a takeover from 00:43 to 00:45, and the next run", standbyStarts)
		}
		if !slices.Equal(hungStarts, []string{"00:30"}) || stopped != "03:30" {
			t.Errorf("the hung replica started at %q and stopped at %s, want 00:30 and 03:30", hungStarts, stopped)
		}
	})
}

func TestOutcomeOfAScheduledRunWithATimeLimit(t *testing.T) {
	type work = func(context.Context, *holdfasttest.Server) error
	// An outage delays the recording of a success by a minute.
	finishAfter := func(d time.Duration, server *holdfasttest.Server) error {
		time.Sleep(d)
		server.GoAway()
		time.AfterFunc(time.Minute, server.ComeBack)
		return nil
	}
	for name, c := range map[string]struct {
		work work
		want string
	}{
		"just in time": {func(ctx context.Context, server *holdfasttest.Server) error {
			_ = ctx.Done()
			return finishAfter(10*time.Minute-time.Second, server)
		}, "succeeded|"},
		"late without being notified": {func(_ context.Context, server *holdfasttest.Server) error {
			return finishAfter(11*time.Minute, server)
		}, "succeeded|"},
		"canceled": {func(ctx context.Context, _ *holdfasttest.Server) error {
			<-ctx.Done()
			return nil
		}, "failed|failed with error TimeLimit"},
		"hung": {func(context.Context, *holdfasttest.Server) error {
			time.Sleep(20 * time.Minute)
			return nil
		}, "lost|"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := holdfasttest.Start(t)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				// The second run shows that the limit starts again.
				scheduleWithLimit(ctx, t, server, func(ctx context.Context, _ time.Time) error { return c.work(ctx, server) })
				for _, key := range []string{"report/2000-01-01T00:30Z", "report/2000-01-01T01:30Z"} {
					history, err := server.Client().History(t.Context(), holdfast.HistoryRequest{Key: key})
					if err != nil || len(history.Holds) == 0 {
						t.Fatalf("%s: got %+v and %v, want a run", key, history, err)
					}
					run := history.Holds[len(history.Holds)-1]
					if got := string(run.Outcome) + "|" + run.Note; got != c.want {
						t.Errorf("%s: got %q, want %q", key, got, c.want)
					}
				}
			})
		})
	}
}
