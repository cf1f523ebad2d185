package engine

import (
	"sync/atomic"
	"time"
)

// wallClock returns the time for the history, the events and the lease clock, with a monotonic reading. Between two readings
// of the wall clock it adds the time of the monotonic clock, which costs a fraction of that.
type wallClock struct{ read time.Time }

const wallClockInterval = 10 * time.Millisecond

func (c *wallClock) now() time.Time {
	since := time.Since(c.read)
	if since >= wallClockInterval {
		c.read, since = time.Now(), 0
	}
	return c.read.Add(since)
}

// ClockSet finds out by how much the wall clock of this machine was set. It is safe for concurrent use.
type ClockSteps struct {
	start time.Time
	wall  int64        // begun in ms since 1970
	total atomic.Int64 // ms
}

// setMargin is the least change that counts, in ms. Time services correct a clock by less than that, and two readings of the two
// clocks differ by a moment.
const minClockStep = 50

// Begin begins to compare the clocks. It must be called before By, which otherwise returns 0.
func (c *ClockSteps) Start() {
	c.start = time.Now()
	c.wall = c.start.UnixMilli()
}

// By returns by how much the clock was set since the beginning, in ms. now is a time with a monotonic reading.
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
