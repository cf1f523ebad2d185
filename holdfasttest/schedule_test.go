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

// runReplicas schedules the job "report" in three clients for the given virtual time, which starts
// on Saturday, 1 January 2000. It returns the times of the runs whose work has returned nil.
func runReplicas(t *testing.T, server *holdfasttest.Server, cron string, limit time.Duration, work func() error) (succeeded []string) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var replicas sync.WaitGroup
	var mu sync.Mutex
	for range 3 {
		replicas.Go(func() {
			err := server.Client().Schedule(ctx, "report", cron, func(_ context.Context, _ []holdfast.Token, at time.Time) error {
				if !mu.TryLock() {
					t.Errorf("the run of %v overlaps another", at)
					return nil
				}
				defer mu.Unlock()
				err := work()
				if err == nil {
					succeeded = append(succeeded, at.Format("Mon 15:04"))
				}
				return err
			})
			if err != nil {
				t.Errorf("Schedule returned %v, want nil", err)
			}
		})
	}
	replicas.Wait()
	return succeeded
}

func TestScheduleRunsInVirtualTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		time.AfterFunc(50*time.Minute, server.GoAway)
		time.AfterFunc(70*time.Minute, server.ComeBack)
		got := runReplicas(t, server, "0 2,4 * * 6 Europe/Berlin", 4*time.Hour, func() error { return nil })
		if want := []string{"Sat 02:00", "Sat 04:00"}; !slices.Equal(got, want) {
			t.Errorf("got the runs %q, want %q", got, want)
		}
	})
}

func TestScheduledTimeHasTheRulesOfItsZone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got string
		work := func(_ context.Context, _ []holdfast.Token, at time.Time) error {
			got = at.AddDate(0, 6, 0).Format(time.RFC3339)
			return nil
		}
		err := holdfasttest.Start(t).Client().Schedule(ctx, "report", "@monthly Europe/Berlin", work, client.CatchUp(2*time.Hour))
		if want := "2000-07-01T00:00:00+02:00"; err != nil || got != want {
			t.Errorf("six months later: got %q and the error %v, want %s", got, err, want)
		}
	})
}

func TestPanicFailsOnlyOneAttemptOfAScheduledRun(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		attempts := 0
		got := runReplicas(t, holdfasttest.Start(t), "30 * * * * UTC", 2*time.Hour, func() error {
			attempts++
			if attempts <= 4 {
				panic("a bug")
			}
			return nil
		})
		if want := []string{"Sat 01:30"}; !slices.Equal(got, want) || attempts != 5 {
			t.Errorf("got the runs %q after %d attempts, want %q after 5", got, attempts, want)
		}
	})
}

func TestLongScheduledRunIsNotLeftLate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		runReplicas(t, server, "30 * * * * UTC", time.Hour, func() error {
			time.Sleep(150 * time.Minute)
			return nil
		})
		summary, err := server.Client().Jobs(t.Context(), holdfast.JobsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		job := summary.Jobs[0]
		if due := job.Due.Format("15:04"); job.Health != holdfast.HealthOK || due != "04:30" || job.Last.Note != "" {
			t.Errorf("got %+v, want a healthy job without a note that is due at 04:30", job)
		}
	})
}

func TestScheduleRejectsOptionsThatItWouldIgnore(t *testing.T) {
	locks := holdfasttest.Start(t).Client()
	work := func(context.Context, []holdfast.Token, time.Time) error { return nil }
	for name, option := range map[string]client.Option{
		"UID": client.UID("web-1"), "Patience": client.Patience(time.Hour), "Exp": client.Exp(25 * time.Hour), "LateAfter": client.LateAfter(-time.Hour),
		"CatchUp": client.CatchUp(-time.Hour),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		err := locks.Schedule(ctx, "report", "@daily UTC", work, option)
		cancel()
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("%s: got %v, want CodeInvalid", name, err)
		}
	}
}
