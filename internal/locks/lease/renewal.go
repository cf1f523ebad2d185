package lease

import "time"

// SinceRenewal returns the time since uid last locked or extended key, or since the clock started
// if that is later. It returns zero if there is no such hold.
func (c *Clock) SinceRenewal(key, uid string) time.Duration {
	_, l := c.find(holdID{key, uid})
	if l == nil {
		return 0
	}
	return millis(c.roundedUp(time.Now()) - l.renewed)
}

// RenewedSince reports whether a response has confirmed uid's hold on key since moment. exp is the
// hold's TTL. The result may be a false negative if the owner renewed the hold for less than exp.
func (c *Clock) RenewedSince(key, uid string, exp time.Duration, moment time.Time) bool {
	_, l := c.find(holdID{key, uid})
	switch {
	case l == nil:
		return false
	case moment.Before(c.start): // every TTL restarted with the clock, so deadlines prove nothing
		return l.deliveries > 0
	}
	const rounding = 2 // ms
	return l.deadline > (moment.Sub(c.start)+exp).Milliseconds()+rounding
}
