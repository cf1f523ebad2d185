package engine

import (
	"sync/atomic"
	"time"
)

// wallClock is a cheaper time.Now for the history, the events and the lease clock. It reads the
// wall clock at most once per wallClockInterval, and adds the elapsed monotonic time in between.
// The times that it returns have a monotonic reading.
type wallClock struct{ read time.Time }

const wallClockInterval = 10 * time.Millisecond

func (c *wallClock) now() time.Time {
	since := time.Since(c.read)
	if since >= wallClockInterval {
		c.read, since = time.Now(), 0
	}
	return c.read.Add(since)
}

// ClockSteps measures jumps (steps) of this machine's wall clock, such as when an operator sets the
// time. It detects them by comparing the wall clock with the monotonic clock. After Start, it is
// safe for concurrent use.
type ClockSteps struct {
	start time.Time
	wall  int64        // the start field as Unix milliseconds
	total atomic.Int64 // last result of Total
}

// minClockStep is the smallest jump of the wall clock, in milliseconds, that counts as a step.
// Smaller differences are noise: time daemons make small corrections, and the wall clock and the
// monotonic clock are never read at exactly the same instant.
const minClockStep = 50

// Start takes the reference reading of both clocks. Total returns 0 until Start is called.
func (c *ClockSteps) Start() {
	c.start = time.Now()
	c.wall = c.start.UnixMilli()
}

// Total returns the sum of all steps since Start, in milliseconds. Its argument is the current
// time, which must have a monotonic reading.
func (c *ClockSteps) Total(now time.Time) int64 {
	if c.start.IsZero() {
		return 0
	}
	by, last := now.UnixMilli()-c.wall-now.Sub(c.start).Milliseconds(), c.total.Load()
	if max(by-last, last-by) < minClockStep {
		return last
	}
	c.total.Store(by)
	return by
}
