package lease

import (
	"container/heap"
	"time"

	"holdfast"
)

// Shorten reduces the remaining TTL of the given holds to at most exp.
func (c *Clock) Shorten(uid string, tokens []holdfast.Token, exp time.Duration) {
	c.eachLease(uid, tokens, func(l *lease, s *status) {
		if s != &l.status {
			return // the token is outdated: its shared hold has since been upgraded
		}
		if end := c.roundedUp(time.Now()) + exp.Milliseconds(); end < l.deadline {
			l.deadline, l.nextCheck = end, end
			heap.Fix(&c.queue, l.index)
		}
	})
}
