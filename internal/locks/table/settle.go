package table

import (
	"container/heap"
	"slices"

	"holdfast"
)

// After each command the table grants all requests that can be granted, in the order of their positions. Evaluating all waiters
// would take too long, so each change adds only those to Table.candidates that it may have unblocked:
//
//   - A hold has ended, a waiter has left the queue, or the limit of a waiter no longer counts: the waiters for that
//     key, up to the first one that blocks all waiters behind it. A shared hold blocks only exclusive requests, unless
//     a waiter has a limit.
//   - An owner has gained a hold: its other requests for the key, which the hold may cover.
//   - An owner has begun to wait for another one: the requests that may pass over more waiters than before (rule 3).
//     These are the requests of waitingHolders, the owners that wait themselves and hold a key that has a queue.
//     There are few such owners, or none, unless clients nest their locks.
//
// A needless candidate costs time. A missing one would leave a request waiting that could be granted. So the property
// test compares the table with a model that evaluates all waiters.

// settle grants all requests that can be granted.
func (t *Table) settle() {
	for len(t.candidates) > 0 {
		w := heap.Pop(&t.candidates).(*waiter)
		w.candidate = false
		if !t.grantable(w.request) {
			continue
		}
		t.dequeue(w)
		t.out.Grants = append(t.out.Grants, Grant{
			Position: w.position, UID: w.uid, Tokens: t.grant(w.request, nil), Waited: w.waited(t.clock.now),
		})
	}
}

// addCandidate has settle evaluate w again.
func (t *Table) addCandidate(w *waiter) {
	if !w.candidate {
		w.candidate = true
		heap.Push(&t.candidates, w)
	}
}

// conflictRemoved adds the candidates after a hold on key has ended, or a waiter for key has left the queue. mode is
// Shared for a shared hold or a waiter without a limit, and Exclusive for everything else.
func (t *Table) conflictRemoved(key string, mode holdfast.Mode) {
	if t.queues.Len() == 0 {
		return
	}
	q, ok := t.queues.Get(key)
	if !ok {
		return
	}
	first := t.firstHold(key)
	if first != nil && first.Mode == holdfast.Exclusive {
		return // all waiters wait for this hold, or belong to its owner
	}
	e := q.first
	if mode == holdfast.Shared && q.limited == 0 {
		e = q.exclusive
	}
	sharing := 0 // owners that hold the key, and waiters before e; without those that have several requests
	if q.limited > 0 {
		sharing = t.countShared(key)
	}
	for ; e != nil; e = e.next {
		t.addCandidate(e.waiter)
		if t.covered(e.waiter.uid, e.ask) {
			continue
		}
		if e.ask.Mode == holdfast.Exclusive || e.ask.Limit > 0 && sharing+1 >= e.ask.Limit {
			t.addCandidatesAfter(e, q)
			return
		}
		if len(t.waitersOf(e.waiter.uid)) == 1 {
			sharing++
		}
	}
}

// addCandidatesAfter adds the waiters after e in the queue q that e does not block: other requests of its owner, and
// those that may pass over it.
func (t *Table) addCandidatesAfter(e *queueEntry, q *queue) {
	if e.next == nil {
		return
	}
	for _, w := range t.waitersOf(e.waiter.uid) {
		if w.asksFor(e.ask.Key) {
			t.addCandidate(w)
		}
	}
	if q.length > len(t.waitingHolders) {
		t.addWaitingHolders()
		return
	}
	for e = e.next; e != nil; e = e.next {
		if t.blocksOthers(e.waiter.request) {
			t.addCandidate(e.waiter)
		}
	}
}

// holdGained adds the candidates after r has been granted the hold h.
func (t *Table) holdGained(r *request, h *hold) {
	q, contended := t.queues.Get(h.Key)
	if !contended {
		return // no request waits for the new hold
	}
	asksMore := len(t.waitersOf(h.UID)) > 0 || t.hasNested(h.UID)
	if asksMore || q.limited > 0 {
		t.addWaitingHolders() // otherwise each request that waits for h waited before for r, or for another hold of its owner
	}
	// The limit of a waiter no longer counts once its owner holds the key.
	if asksMore && q.limited > 0 || t.mayHaveFilledLimit(r, h, q) {
		t.conflictRemoved(h.Key, holdfast.Exclusive)
	}
}

// mayHaveFilledLimit reports whether r, while it was queued, may have blocked waiters of the queue q because
// they would have filled its limit.
func (t *Table) mayHaveFilledLimit(r *request, h *hold, q *queue) bool {
	if r.position == notQueued || h.Limit == 0 {
		return false
	}
	sharing := t.countShared(h.Key)
	if q.first.waiter.position < r.position {
		sharing += q.length // an upper bound for the waiters ahead of r
	}
	return sharing >= h.Limit
}

// holdLost adds the candidates after uid has lost a hold, or the upgrade of one. The hold may have covered a part of
// its queued requests, which then wait for other owners.
func (t *Table) holdLost(uid string) {
	if len(t.waitersOf(uid)) > 0 {
		t.addWaitingHolders()
	}
}

// requestQueued adds the candidates after w has been queued. If other requests wait for an owner that cannot go on while
// w waits, they wait through w for further owners.
func (t *Table) requestQueued(w *waiter) {
	if o := t.owner(w.uid); len(o.waiters) > 1 || o.contended > 0 || slices.ContainsFunc(w.within, t.isWaitedFor) {
		t.addWaitingHolders()
	}
}

// isWaitedFor reports whether a request may wait for uid, which has a contended hold or a queued request itself.
func (t *Table) isWaitedFor(uid string) bool {
	_, ok := t.owners[uid]
	return ok
}

// addWaitingHolders adds the requests that may pass over more waiters than before.
func (t *Table) addWaitingHolders() {
	add := func(waiters []*waiter) {
		for _, w := range waiters {
			if w.hasPredecessor() && !t.blockedExclusively(w) {
				t.addCandidate(w)
			}
		}
	}
	for o := range t.waitingHolders {
		add(o.waiters)
		if len(t.nested) > 0 {
			add(t.nested[o.uid])
		}
	}
}

// hasPredecessor reports whether there is an earlier waiter that w could pass over.
func (w *waiter) hasPredecessor() bool {
	return slices.ContainsFunc(w.entries, func(e queueEntry) bool { return e.prev != nil })
}

// blockedExclusively reports whether another owner holds a key of w exclusively. The end of that hold makes w
// a candidate anyway.
func (t *Table) blockedExclusively(w *waiter) bool {
	return slices.ContainsFunc(w.asks, func(ask holdfast.Ask) bool {
		first := t.firstHold(ask.Key)
		return first != nil && first.Mode == holdfast.Exclusive && first.UID != w.uid
	})
}

// waiterHeap is a heap of waiters, the earliest position first.
type waiterHeap []*waiter

func (c waiterHeap) Len() int           { return len(c) }
func (c waiterHeap) Less(i, j int) bool { return c[i].position < c[j].position }
func (c waiterHeap) Swap(i, j int)      { c[i], c[j] = c[j], c[i] }
func (c *waiterHeap) Push(w any)        { *c = append(*c, w.(*waiter)) }
func (c *waiterHeap) Pop() any {
	last := len(*c) - 1
	w := (*c)[last]
	(*c)[last] = nil
	*c = (*c)[:last]
	return w
}
