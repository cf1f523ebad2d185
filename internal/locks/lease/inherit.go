package lease

import (
	"container/heap"

	"holdfast"
)

// NewLeader returns the clock for a new leader. Every hold in the table lasts for its Exp from now,
// and is presumed to have been delivered by an earlier leader.
//
// NewLeader takes constant time, because the clock creates each lease only when it is first needed.
// At that point the clock calls the given function to look up the hold. The function must return:
//   - the current state of the hold, if it was granted before the clock was created;
//   - the original shared hold, if a hold from before the clock has since been upgraded;
//   - nil in all other cases.
//
// A hold without a lease never expires. The caller must therefore pass every hold to
// [Clock.Inherit], shortest TTL first, and then call [Clock.AllInherited].
func NewLeader(inherited func(key, uid string) *holdfast.Hold) *Clock {
	c := New()
	c.inherited = inherited
	return c
}

// Inherit creates the lease for a hold that predates the clock, unless the hold already has one or
// has ended.
func (c *Clock) Inherit(h *holdfast.Hold) { c.find(holdID{h.Key, h.UID}) }

// AllInherited records that every hold has a lease. From then on, the clock no longer looks up
// unknown holds in the table.
func (c *Clock) AllInherited() { c.inherited = nil }

// find returns the lease for id, or nil. A hold that was granted by an earlier leader has no lease
// at first. find then creates the lease from the hold in the table, and counts the TTL from the
// start of the clock.
//
// When [Clock.renew] calls find, the table has already applied the renewal, which may have raised
// the hold's TTL. find then counts the raised TTL from the start of the clock. This is harmless,
// because renew immediately sets an even later deadline.
func (c *Clock) find(id holdID) (hash uint64, l *lease) {
	hash, l = c.leases.find(id)
	if l != nil || c.inherited == nil {
		return hash, l
	}
	h := c.inherited(id.key, id.uid)
	if h == nil {
		return hash, nil
	}
	l = &lease{holdID: holdID{h.Key, h.UID}, version: h.Version, deadline: h.Exp.Milliseconds(), status: status{presumedDelivered: true}}
	l.nextCheck = l.deadline
	c.leases.add(hash, l)
	heap.Push(&c.queue, l)
	return hash, l
}
