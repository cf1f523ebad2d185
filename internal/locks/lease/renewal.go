package lease

import "time"

// SinceRenewal returns the time since uid last locked or extended key. If that happened before the
// clock started, it returns the time since the clock started. It returns zero if there is no such
// hold.
func (c *Clock) SinceRenewal(key, uid string) time.Duration {
	_, l := c.find(holdID{key, uid})
	if l == nil {
		return 0
	}
	return millis(c.roundedUp(time.Now()) - l.renewed)
}

// RenewedSince reports whether uid has locked or extended key since the given moment. The exp
// argument is the hold's full TTL.
//
// RenewedSince infers a renewal from the hold's deadline. Without a renewal, the deadline is at
// most one full TTL after the given moment, so a later deadline proves a renewal. A renewal that
// asked for a shorter TTL may go unnoticed.
func (c *Clock) RenewedSince(key, uid string, exp time.Duration, moment time.Time) bool {
	_, l := c.find(holdID{key, uid})
	switch {
	case l == nil:
		return false
	case moment.Before(c.start):
		// The moment is before this leader took over. All TTLs restarted at the takeover, so a late
		// deadline does not prove a renewal. Check instead whether this leader has sent the owner a
		// response for the hold.
		return l.deliveries > 0
	}
	const rounding = 2 // allowance for rounded deadlines, in ms
	return l.deadline > (moment.Sub(c.start)+exp).Milliseconds()+rounding
}
