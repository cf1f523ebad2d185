package client_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// runInApril returns a response to GET /schedule for midnight of 1 April in Berlin, which is due
// unless left is zero. The text of zoneField starts the JSON object.
func runInApril(zoneField string, left int) line {
	const body = `{%s "time":"2031-04-01T00:00:00+02:00","key":"x","running":"r","superseded_by":["y"],"left":%d,"next":1000,"done":1000}`
	return line{status: 200, body: fmt.Sprintf(body, zoneField, left)}
}

func TestScheduledTimeKeepsItsOffsetIfTheZoneIsUnusable(t *testing.T) {
	for _, zoneField := range []string{`"zone":"Mars/Olympus",`, `"zone":"Asia/Tokyo",`} {
		run := runInApril(zoneField, 1000)
		isRunning := line{status: 200, body: `{"tokens":[{"key":"r","version":6}],"exp":1000}`}
		lines := []line{run, isRunning, isFree, run, isFree, isGranted, isFree, isRefused}
		withScript(t, "a", lines, func(t *testing.T, c *client.Client, _ *script) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var got string
			err := c.Schedule(ctx, "report", "@monthly Europe/Berlin", func(_ context.Context, _ []holdfast.Token, at time.Time) error {
				got = at.Format(time.RFC3339)
				cancel()
				return ctx.Err()
			})
			if want := "2031-04-01T00:00:00+02:00"; err != nil || got != want {
				t.Errorf("with %q: got the time %q and the error %v, want %s", zoneField, got, err, want)
			}
		})
	}
}

func TestScheduleBacksOffWithJitterUntilARequestSucceeds(t *testing.T) {
	lines := append(slices.Repeat([]line{isRefused}, 6), runInApril("", 0), isRefused)
	withScript(t, "a", lines, func(t *testing.T, c *client.Client, s *script) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		work := func(context.Context, []holdfast.Token, time.Time) error { return nil }
		if err := c.Schedule(ctx, "report", "@monthly Europe/Berlin", work); err != nil {
			t.Fatal(err)
		}
		pause := func(i int) time.Duration { return s.sent[i+1].at - s.sent[i].at }
		for i, limit := range []float64{2, 4, 8, 10, 10, 10, 1, 2} {
			if got := pause(i).Seconds(); got < limit/2 || got > limit {
				t.Errorf("pause %d: got %v s, want %v to %v s", i, got, limit/2, limit)
			}
		}
		if pause(3) == pause(4) {
			t.Errorf("got two pauses of %v, want jitter", pause(3))
		}
	})
}
