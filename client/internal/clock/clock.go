// Package clock measures elapsed time, including time during which the machine was suspended. Go's
// monotonic clock omits that time on Linux and macOS.
package clock

import (
	"time"

	"holdfast/internal/platform/bootclock"
)

// Instant is a point in time that is useful only for measuring durations.
type Instant struct {
	monotonic time.Time
	boot      time.Duration
}

// SinceBoot reads the clock that keeps running during a suspend. Tests replace it.
var SinceBoot = sinceBootInRealTime

// sinceBootInRealTime is like [bootclock.Now], but returns zero in the virtual time of package
// testing/synctest. A real pause of the process would otherwise advance a test's time.
func sinceBootInRealTime() time.Duration {
	if now := time.Now(); now == now.Round(0) { // only virtual time lacks a monotonic reading
		return 0
	}
	return bootclock.Now()
}

// Now returns the current instant.
func Now() Instant { return Instant{time.Now(), SinceBoot()} }

// Elapsed returns the time since i, using whichever clock has advanced further.
func (i Instant) Elapsed() time.Duration {
	now := Now()
	return max(now.monotonic.Sub(i.monotonic), now.boot-i.boot)
}
