package lease

import (
	"container/heap"
	"time"

	"holdfast"
)

// Shorten makes holds expire after exp if they would expire later.
func (c *Clock) Shorten(uid string, tokens []holdfast.Token, exp time.Duration) {
	c.eachLease(uid, tokens, func(l *lease, s *status) {
		if s != &l.status {
			return // a shared hold from before an upgrade
		}
		if end := c.roundedUp(time.Now()) + exp.Milliseconds(); end < l.deadline {
			l.deadline, l.nextCheck = end, end
			heap.Fix(&c.queue, l.index)
		}
	})
}
