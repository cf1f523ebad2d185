package serve

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/platform/stats"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/logtest"
)

func TestSlowStoreIsReportedWhileItLasts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var slow slowStore
		var log logtest.Log
		latencies := stats.NewHistogram(stats.Latencies)
		go slow.watch(ctx, slog.New(slog.NewTextHandler(&log, nil)), latencies.Read)
		for _, window := range []struct {
			name     string
			writes   int
			each     time.Duration
			wantSlow bool
			wantLog  string
		}{
			{"fast writes", 1000, time.Millisecond, false, ""},
			{"one stall", 1, 3 * time.Second, false, ""},
			{"slow writes", 10, 300 * time.Millisecond, true, "mean_latency=300ms"},
			{"more slow writes", 10, 300 * time.Millisecond, true, ""},
			{"recovery", 10, time.Millisecond, false, "no longer slow"},
		} {
			synctest.Wait()
			for range window.writes {
				latencies.Add(int64(window.each))
			}
			time.Sleep(slowWindow)
			synctest.Wait()
			got := log.Take()
			if slow.Load() != window.wantSlow || !strings.Contains(got, window.wantLog) || window.wantLog == "" && got != "" {
				t.Errorf("after %s: got slow=%v and the log %q, want %v and %q", window.name, slow.Load(), got, window.wantSlow, window.wantLog)
			}
		}
	})
}
