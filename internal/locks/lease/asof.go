package lease

import "math/rand/v2"

// firstRenewal returns the number from which a new Clock counts its renewals. The number is random,
// so that two clocks are unlikely to use the same numbers; see IsCurrent. It has as many digits as
// a fencing token. It also leaves room for 2^51 renewals before the count reaches 2^53, above which
// JSON numbers are not exact.
func firstRenewal() uint64 { return 1<<52 + rand.Uint64N(1<<51) }

// AsOf returns a logical timestamp for the current moment. A caller can later pass it to
// [Clock.EndUnlessRenewed] to end a hold only if the hold has not been renewed in the meantime. The
// clock numbers the renewals of all holds consecutively, and the timestamp is the number of the
// latest renewal.
func (c *Clock) AsOf() uint64 { return c.renewals }

// IsCurrent reports whether asOf came from this clock's AsOf. A value from another leader's clock
// says nothing about which holds have been renewed since.
func (c *Clock) IsCurrent(asOf uint64) bool { return c.firstRenewal <= asOf && asOf <= c.renewals }

// EndUnlessRenewed reports whether uid's hold on key exists and has not been renewed since the
// timestamp asOf. The timestamp must come from [Clock.AsOf].
//
// If the result is true, the caller must propose a command that ends the hold. [Clock.EndPending]
// then returns true for the hold until it is renewed or ends.
func (c *Clock) EndUnlessRenewed(key, uid string, asOf uint64) bool {
	_, l := c.find(holdID{key, uid})
	if l == nil || l.renewal > asOf {
		return false
	}
	l.endPending = true
	return true
}
