package historytest

import (
	"slices"
	"time"
)

// minStall is the shortest gap between grants that counts as a stall. Clients request locks every
// few milliseconds, so such a gap means that the service was restarting or starved of CPU.
const minStall = time.Second

// stall is a period in which the service granted no lock.
type stall struct{ from, until time.Time }

// stalls is a list of stalls in chronological order.
type stalls []stall

// stalls returns the stalls of the service up to now. The caller must hold r.mu.
func (r *Record) stalls() stalls {
	times := []time.Time{time.Now()}
	for _, h := range r.holds {
		times = append(times, h.granted)
	}
	slices.SortFunc(times, time.Time.Compare)
	var found stalls
	for i := 1; i < len(times); i++ {
		if times[i].Sub(times[i-1]) >= minStall {
			found = append(found, stall{times[i-1], times[i]})
		}
	}
	return found
}

// after returns how much the stalls may delay the expiry of a short hold that was granted at the
// given time. The delay is in addition to [late], the usual allowance for a late expiry.
func (all stalls) after(granted time.Time) time.Duration {
	var delay time.Duration
	for _, s := range all {
		if !s.from.Before(granted) && s.from.Before(granted.Add(late+delay)) {
			delay += s.until.Sub(s.from)
		}
	}
	return delay
}
