package docs_test

import (
	"context"
	"testing"
	"time"

	"holdfast/holdfasttest"
	"holdfast/internal/test/bubble"
)

func TestScheduleExampleRunsBothJobsWithATimeLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(47 * time.Hour) // from Saturday 00:00 UTC, where virtual time starts, to Sunday 23:00
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Hour)
		defer cancel()
		hang := func(duration *time.Duration) func(context.Context, time.Time) error {
			return func(ctx context.Context, _ time.Time) error {
				start := time.Now()
				<-ctx.Done()
				*duration += time.Since(start)
				return ctx.Err()
			}
		}
		var report, cleanup time.Duration
		scheduleJobs(ctx, holdfasttest.Start(t).Client(), hang(&report), hang(&cleanup))
		if want := 50 * time.Minute; report != want || cleanup != want {
			t.Errorf("the report ran for %v and the cleanup for %v, want %v each", report, cleanup, want)
		}
	})
}
