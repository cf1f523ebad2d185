//go:build unix

package run

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
)

func TestTimeLimitCountsSuspendedTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var suspended atomic.Int64
		start := time.Now()
		overdue := watchTimeLimit(t.Context(), time.Hour, func() time.Duration {
			return time.Since(start) + time.Duration(suspended.Load())
		})
		synctest.Wait()
		suspended.Store(int64(50 * time.Minute))
		<-overdue
		if got := time.Since(start); got != 10*time.Minute {
			t.Errorf("the limit passed after %v awake, want 10m", got)
		}
	})
}

func TestKillDeadlineAtTheTimeLimit(t *testing.T) {
	for name, test := range map[string]struct {
		killAfter *time.Duration
		want      time.Duration // after a SIGTERM that arrives an hour before the limit
	}{
		"default": {nil, time.Hour + time.Minute},
		"given":   {new(2 * time.Hour), 2 * time.Hour},
		"zero":    {new(time.Duration(0)), never},
	} {
		bubble.Test(t, func(t *testing.T) {
			start := time.Now()
			g := &supervisor{timeLimit: new(time.Hour), killAfter: test.killAfter, terminating: true}
			g.scheduleKill(never)
			time.Sleep(time.Hour)
			g.enforceTimeLimit()
			g.awaitTimeLimitReport()
			got := never
			if g.kill.C != nil {
				got = g.kill.at.Sub(start)
			}
			if got != test.want {
				t.Errorf("%s: got SIGKILL after %v, want %v", name, got, test.want)
			}
		})
	}
}
