package logs

import (
	"cmp"
	"io"
	"sync"
	"time"
)

// Throttle rate-limits a log line that unauthenticated clients can trigger, such as one about a
// failed handshake. It allows one line per Interval, or one per second if Interval is zero. It is
// safe for concurrent use and must not be copied.
type Throttle struct {
	Interval time.Duration

	mu   sync.Mutex
	last time.Time // when a line was last allowed
}

// Allow reports whether a line may be logged now, and if so starts a new interval.
func (t *Throttle) Allow() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.last) < cmp.Or(t.Interval, time.Second) {
		return false
	}
	t.last = now
	return true
}

// ThrottleWriter returns a writer that forwards at most one line a second to w, and drops the others. Each Write must be a whole
// line.
func ThrottleWriter(w io.Writer) io.Writer { return &throttledWriter{w: w} }

type throttledWriter struct {
	throttle Throttle
	w        io.Writer
}

func (w *throttledWriter) Write(line []byte) (int, error) {
	if !w.throttle.Allow() {
		return len(line), nil
	}
	return w.w.Write(line)
}
