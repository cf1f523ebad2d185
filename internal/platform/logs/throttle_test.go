package logs

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/bubble"
)

func TestThrottleAllowsOneLinePerInterval(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, every := range []time.Duration{0, time.Second, time.Minute} {
			throttle := &Throttle{Interval: every}
			for range 3 {
				if !throttle.Allow() || throttle.Allow() {
					t.Fatalf("%v: want exactly one line allowed", every)
				}
				time.Sleep(max(every, time.Second) - time.Nanosecond)
				if throttle.Allow() {
					t.Fatalf("%v: a second line was allowed too soon", every)
				}
				time.Sleep(time.Nanosecond)
			}
		}
	})
}

func TestThrottleWriterDropsLinesThatComeTooSoon(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var text strings.Builder
		w := ThrottleWriter(&text)
		for _, line := range []string{"a\n", "b\n", "c\n"} {
			if n, err := w.Write([]byte(line)); n != len(line) || err != nil {
				t.Errorf("%q: %d, %v", line, n, err)
			}
			time.Sleep(600 * time.Millisecond)
		}
		if text.String() != "a\nc\n" {
			t.Errorf("got %q", text.String())
		}
	})
}
