package stream

import "time"

// rateLimiter is a token bucket that allows perSecond requests per second, with bursts of the same
// size.
type rateLimiter struct {
	perSecond int
	// used encodes the state of the bucket as a time. The further it lags behind the current time,
	// the more tokens are left. Each request advances it by 1/perSecond seconds, so the bucket is
	// empty once it has caught up.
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
