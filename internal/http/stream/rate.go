package stream

import "time"

// rateLimiter is a token bucket that allows perSecond requests per second, with bursts of the same
// size.
type rateLimiter struct {
	perSecond int
	// used represents the tokens in the bucket as a time. Each request advances it by 1/perSecond
	// seconds, and the bucket is empty when it reaches the current time.
	used time.Time
}

// allow reports whether a request is allowed at the time now, and consumes a token if so.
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
