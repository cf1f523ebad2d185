// Package clock measures elapsed time, including time during which the machine was suspended. Go's
// monotonic clock omits that time on Linux and macOS.
package clock

import "time"

// Instant is a point in time that is useful only for measuring durations.
type Instant struct {
	monotonic time.Time
	boot      time.Duration
}

// SinceBoot reads the clock that keeps running during a suspend. Tests replace it.
var SinceBoot = sinceBoot

// Now returns the current instant.
func Now() Instant { return Instant{time.Now(), SinceBoot()} }

// Elapsed returns the time since i, using whichever clock has advanced further.
func (i Instant) Elapsed() time.Duration {
	now := Now()
	return max(now.monotonic.Sub(i.monotonic), now.boot-i.boot)
}
