package lease

import "math/rand/v2"

// firstRenewal returns a random starting point for numbering renewals, so that two clocks are
// unlikely to use the same numbers. The result has as many digits as a fencing token. It leaves
// room for 2^51 renewals below 2^53, the limit for exact JSON numbers.
func firstRenewal() uint64 { return 1<<52 + rand.Uint64N(1<<51) }

// AsOf returns the number of the latest renewal of any hold. The number serves as a logical
// timestamp for [Clock.IsCurrent] and [Clock.EndUnlessRenewed].
func (c *Clock) AsOf() uint64 { return c.renewals }

// IsCurrent reports whether asOf came from this clock's AsOf. A value from another leader's clock
// says nothing about which holds have been renewed since.
func (c *Clock) IsCurrent(asOf uint64) bool { return c.firstRenewal <= asOf && asOf <= c.renewals }

// EndUnlessRenewed reports whether uid's hold on key exists and has not been renewed since asOf. If
// so, it marks the end of the hold as pending (see [Clock.EndPending]), and the caller must propose
// the command that ends it.
func (c *Clock) EndUnlessRenewed(key, uid string, asOf uint64) bool {
	_, l := c.find(holdID{key, uid})
	if l == nil || l.renewal > asOf {
		return false
	}
	l.endPending = true
	return true
}
