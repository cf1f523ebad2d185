package stream

import "time"

// rateLimiter is a token bucket that allows perSecond requests per second, with bursts of the same
// size.
type rateLimiter struct {
	perSecond int
	// The used field encodes the state of the bucket as a point in time. The further this time lies
	// in the past, the more tokens are left. Each request advances it by 1/perSecond seconds. The
	// bucket is empty when it reaches the present.
	used time.Time
}

// allow reports whether a request is allowed at the given time, and consumes a token if so.
func (r *rateLimiter) allow(now time.Time) bool {
	if second := now.Add(-time.Second); r.used.Before(second) {
		r.used = second
	}
	used := r.used.Add(time.Second / time.Duration(r.perSecond))
	if used.After(now) {
		return false
	}
	r.used = used
	return true
}
