package clock

import (
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

func TestRealTimeDoesNotLeakIntoVirtualTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		start := Now()
		time.Sleep(time.Nanosecond) // takes much longer in real time
		if got := start.Elapsed(); got != time.Nanosecond {
			t.Errorf("got %v, want 1ns", got)
		}
	})
}
