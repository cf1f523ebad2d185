package lease

import (
	"container/heap"

	"holdfast"
)

// NewLeader returns the clock of a new leader. The holds in the table get their full time to live again, which begins now.
// An earlier leader may have delivered them, so they count as delivered.
//
// The time of this call does not depend on the number of holds: the clock creates the lease of a hold when it first needs it.
// inherited must return the current state of a hold that is older than this call, and nil for any other hold. If the hold was
// upgraded since, inherited must return the shared hold from before the upgrade.
//
// A hold without a lease does not expire. So the caller must pass each hold to [Clock.Inherit], the shortest time to live first, and
// then call [Clock.AllInherited].
func NewLeader(inherited func(key, uid string) *holdfast.Hold) *Clock {
	c := New()
	c.inherited = inherited
	return c
}

// Inherit creates the lease of a hold that is older than the clock, unless it has one already or has ended.
func (c *Clock) Inherit(h *holdfast.Hold) { c.find(holdID{h.Key, h.UID}) }

// AllInherited records that every hold has its lease.
func (c *Clock) AllInherited() { c.inherited = nil }

// find returns the lease of a hold, or nil. It creates the lease of a hold whose time to live began with the clock. The exp of the hold
// may already be that of an extension that renew is about to record. This is harmless, since the extension has a later deadline.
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
