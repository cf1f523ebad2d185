package table

import (
	"container/heap"
	"slices"

	"holdfast"
)

// After each command, the table grants every grantable request in queue order. Evaluating all
// waiters would be too slow, so each change adds to Table.candidates only the waiters that it may
// have unblocked:
//
//  - When a hold ends, a waiter leaves the queue, or a waiter's limit stops applying: the
//    waiters for that key, up to the first one that blocks everything behind it. A shared hold
//    blocks only exclusive requests, unless a waiter has a limit.
//  - When an owner gains a hold: its other requests for that key, which the hold may cover.
//  - When an owner starts waiting for another: the requests that may now pass over more waiters
//    (rule 3). These belong to Table.waitingHolders, which is small or empty unless clients nest
//    their locks.
//
// An extra candidate only costs time, but a missing one would leave a grantable request waiting.
// The property test therefore compares the table with a model that evaluates all waiters.

// settle evaluates the candidates in queue order and grants those that are grantable.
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

// addCandidate schedules w to be evaluated by settle.
func (t *Table) addCandidate(w *waiter) {
	if !w.candidate {
		w.candidate = true
		heap.Push(&t.candidates, w)
	}
}

// conflictRemoved adds the waiters for key to the candidates, as far as they may now be grantable.
// It is called after a hold on key has ended or a waiter has left the key's queue. mode is Shared
// if that was a shared hold or a shared waiter without a limit, and Exclusive otherwise.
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
		return // every waiter is blocked by this hold or belongs to its owner
	}
	e := q.first
	if mode == holdfast.Shared && q.limited == 0 {
		e = q.exclusive
	}
	// sharing is a lower bound on the number of owners that would share the key when e is granted.
	// It counts the holders, plus the earlier waiters whose owners have only one request.
	sharing := 0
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

// addCandidatesAfter adds the waiters behind e in q that e does not block: other requests of the
// same owner, and requests that may pass over e.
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

// holdGained adds the waiters that may have become grantable because r was granted h.
func (t *Table) holdGained(r *request, h *hold) {
	q, contended := t.queues.Get(h.Key)
	if !contended {
		return // no request waits for the new hold
	}
	asksMore := len(t.waitersOf(h.UID)) > 0 || t.hasNested(h.UID)
	if asksMore || q.limited > 0 {
		// Requests that wait for h may now be waiting for more than before, which can allow others
		// to overtake them. If the condition is false, nothing changes: each of those requests was
		// already waiting for r or for another hold of r's owner.
		t.addWaitingHolders()
	}
	// A waiter's limit stops applying once its owner holds the key.
	if asksMore && q.limited > 0 || t.mayHaveFilledLimit(r, h, q) {
		t.conflictRemoved(h.Key, holdfast.Exclusive)
	}
}

// mayHaveFilledLimit reports whether r's limit may have held back other waiters in q while r was
// queued. A later waiter must not take the last slot under an earlier waiter's limit.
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

// holdLost adds candidates after uid has lost a hold or an upgrade. A queued request of uid may
// have relied on that hold for one of its keys. Such a request now has to wait for other owners,
// which can allow their requests to overtake more waiters.
func (t *Table) holdLost(uid string) {
	if len(t.waitersOf(uid)) > 0 {
		t.addWaitingHolders()
	}
}

// requestQueued adds candidates after w has been queued. A request that waits for w's owner, or for
// one of its outer owners, now also waits transitively for everything that w waits for. That can
// allow other requests to overtake it.
func (t *Table) requestQueued(w *waiter) {
	if o := t.owner(w.uid); len(o.waiters) > 1 || o.contended > 0 || slices.ContainsFunc(w.within, t.isWaitedFor) {
		t.addWaitingHolders()
	}
}

// isWaitedFor reports whether a request may be waiting for uid, which is possible if uid has a
// contended hold or a queued request.
func (t *Table) isWaitedFor(uid string) bool {
	_, ok := t.owners[uid]
	return ok
}

// addWaitingHolders adds the requests that stall the owners in t.waitingHolders to the candidates.
// Only those requests can overtake earlier waiters (rule 3).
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

// blockedExclusively reports whether another owner holds one of w's keys exclusively. If so, w
// becomes a candidate anyway when that hold ends.
func (t *Table) blockedExclusively(w *waiter) bool {
	return slices.ContainsFunc(w.asks, func(ask holdfast.Ask) bool {
		first := t.firstHold(ask.Key)
		return first != nil && first.Mode == holdfast.Exclusive && first.UID != w.uid
	})
}

// waiterHeap is a min-heap of waiters ordered by position.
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
