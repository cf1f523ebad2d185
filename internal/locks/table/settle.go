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

// conflictRemoved schedules the waiters for key that may have become grantable, so that settle
// evaluates them. It is called after a hold on key has ended or a waiter has left the key's queue.
//
// The caller passes Shared as mode if it removed a shared hold or a shared waiter without a limit.
// In every other case it passes Exclusive, which makes conflictRemoved consider more waiters.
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
		return // the key is still held exclusively, which blocks the waiters of all other owners
	}
	e := q.first
	if mode == holdfast.Shared && q.limited == 0 {
		e = q.exclusive
	}
	// sharing is a lower bound on the number of owners that would hold the key by the time that e
	// is granted. It counts the current holders and the waiters ahead of e. A waiter whose owner
	// has several requests is left out, so that no owner is counted twice.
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

// addCandidatesAfter is called for a queue entry e that blocks most waiters behind it. It schedules
// the exceptions for evaluation by settle: the other requests of e's owner, and the requests that
// may be allowed to overtake e.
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

// holdGained is called after r has been granted the hold h. It schedules the waiters that may have
// become grantable as a result, so that settle evaluates them.
func (t *Table) holdGained(r *request, h *hold) {
	q, contended := t.queues.Get(h.Key)
	if !contended {
		return // no request is waiting for this key
	}
	asksMore := len(t.waitersOf(h.UID)) > 0 || t.hasNested(h.UID)
	if asksMore || q.limited > 0 {
		// The requests that h blocks may now wait transitively for more owners than before, and
		// those owners may then overtake them (rule 3). This is possible only if h's owner is still
		// waiting for something, or if a waiter has a limit. Otherwise each of those requests was
		// already waiting for r or for another hold of r's owner, so nothing changes.
		t.addWaitingHolders()
	}
	// A queued request with a limit can block the requests behind it, but only until its owner
	// holds the key. If this grant may have lifted such a block, reevaluate the queue.
	if asksMore && q.limited > 0 || t.mayHaveFilledLimit(r, h, q) {
		t.conflictRemoved(h.Key, holdfast.Exclusive)
	}
}

// mayHaveFilledLimit reports whether r, which has just been granted h, may have been blocking other
// waiters in q through its limit. While a request with a limit is queued, a later request is not
// granted if it would take the last slot that the limit allows.
func (t *Table) mayHaveFilledLimit(r *request, h *hold, q *queue) bool {
	if r.position == notQueued || h.Limit == 0 {
		return false
	}
	sharing := t.countShared(h.Key)
	if q.first.waiter.position < r.position {
		sharing += q.length // the queue length is an upper bound on the number of waiters ahead of r
	}
	return sharing >= h.Limit
}

// holdLost is called after uid has lost a hold or an upgrade. It schedules the waiters that may
// have become grantable as a result.
//
// A queued request of uid may include the lost key, and then has to wait for other owners to get it
// back. Those owners may now overtake that request, and any request that waits for uid (rule 3).
func (t *Table) holdLost(uid string) {
	if len(t.waitersOf(uid)) > 0 {
		t.addWaitingHolders()
	}
}

// requestQueued is called after w has been queued. It schedules the waiters that may have become
// grantable as a result.
//
// Any request that waits for w's owner, or for one of its outer owners, now also waits transitively
// for the owners that block w. Those owners may therefore overtake that request (rule 3).
func (t *Table) requestQueued(w *waiter) {
	if o := t.owner(w.uid); len(o.waiters) > 1 || o.contended > 0 || slices.ContainsFunc(w.within, t.isWaitedFor) {
		t.addWaitingHolders()
	}
}

// isWaitedFor reports whether another request may be waiting for uid. That is possible if uid holds
// a key that has waiters, or if uid has a queued request.
func (t *Table) isWaitedFor(uid string) bool {
	_, ok := t.owners[uid]
	return ok
}

// addWaitingHolders schedules every request that may be allowed to overtake an earlier waiter (rule
// 3), so that settle evaluates it. A request can overtake only if its owner, or one of its outer
// owners, holds a key that has waiters. t.waitingHolders contains exactly those owners.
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

// hasPredecessor reports whether another waiter is ahead of w in the queue of any of its keys.
func (w *waiter) hasPredecessor() bool {
	return slices.ContainsFunc(w.entries, func(e queueEntry) bool { return e.prev != nil })
}

// blockedExclusively reports whether another owner holds one of w's keys exclusively. If so, there
// is no need to evaluate w now: it cannot be granted yet, and it is evaluated when that hold ends.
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
