package lincheck

import (
	"slices"
	"sort"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// This file checks the parts of rules 3, 4 and 8 that need no linearization: the contents of the
// queue and the order of grants.

// holdersAreNotRejected checks that an owner's request for keys that it already holds is never
// rejected (rule 4).
func (d *invariantChecker) holdersAreNotRejected() {
	for i := range d.ops {
		op := &d.ops[i]
		if op.Kind != Lock || op.Outcome != Locked && op.Outcome != Deadlock || op.Redis {
			continue
		}
		lacks := slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool {
			return !slices.ContainsFunc(d.byHolder[ownerKey{op.UID, ask.Key}], func(h *confirmed) bool {
				return covers(h.Mode, ask.Mode) && h.From < op.Call && op.Return < h.To
			})
		})
		if !lacks {
			d.problem("refused a lock that its owner held throughout: %s", op)
		}
	}
}

// waitersHaveRequests checks that every waiter named in a response corresponds to a lock request
// with a wait.
func (d *invariantChecker) waitersHaveRequests() {
	for i := range d.ops {
		op := &d.ops[i]
		checkWaiter := func(uid, key string) {
			if !d.mayWait(uid, key, op) {
				d.problem("%s is not queued for %s: %s", uid, key, op)
			}
		}
		switch op.Outcome {
		case Locked:
			for _, b := range op.Blockers {
				if b.Waiting {
					checkWaiter(b.UID, b.Key)
				}
			}
		case Deadlock:
			for _, link := range op.Cycle {
				checkWaiter(link.UID, link.Key)
			}
		case Done:
			for _, w := range op.Waiters {
				checkWaiter(w.UID, op.Keys[0])
			}
		}
	}
}

// mayWait reports whether uid may have been queued for key at some point while op was in flight.
//
// The request of a short-timeout owner counts as queued for up to orphanTime after its call has
// returned. This is because the request stays in the queue for a while if its server dies.
func (d *invariantChecker) mayWait(uid, key string, op *Op) bool {
	return slices.ContainsFunc(d.waits[ownerKey{uid, key}], func(o *Op) bool {
		return o.Wait > 0 && o.Call <= op.Return && (o.Outcome == Open || o.MayRemainQueued || o.Return >= op.Call ||
			o.locksShortTimeoutKey() && o.Return+int64(orphanTime) >= op.Call)
	})
}

// grantedInOrder checks that no request overtakes an earlier one (rule 3). A waiter that appears in
// a Get must be granted before the waiters behind it, and before any request sent after that Get.
// The check covers a request only if it asks for a single key and is its owner's only lock request.
func (d *invariantChecker) grantedInOrder() {
	asked := map[string]int{}
	for i := range d.ops {
		if op := &d.ops[i]; op.Kind == Lock {
			asked[op.UID]++
		}
	}
	ended := map[ownerKey]*Op{}   // requests that were granted, or whose wait expired
	granted := map[string][]*Op{} // granted requests by key, in start order
	for i := range d.ops {
		op := &d.ops[i]
		if op.Kind != Lock || len(op.Asks) != 1 || asked[op.UID] != 1 {
			continue
		}
		key := op.Asks[0].Key
		switch {
		case op.Outcome == Done && len(op.Held) == 1:
			ended[ownerKey{op.UID, key}] = op
			granted[key] = append(granted[key], op)
		case op.Outcome == Locked:
			ended[ownerKey{op.UID, key}] = op
		}
	}
	for i := range d.ops {
		get := &d.ops[i]
		if get.Kind != Get || get.Outcome != Done {
			continue
		}
		key := get.Keys[0]
		later := granted[key]
		first := sort.Search(len(later), func(i int) bool { return later[i].Call > get.Return })
		later = later[first:min(len(later), first+100)]
		var queue []*Op // the waiters ahead of w
		for _, w := range get.Waiters {
			op := ended[ownerKey{w.UID, key}]
			// A waiter whose call has returned may be a late attempt, with a position of its own.
			if op == nil || op.MayRemainQueued && op.Return < get.Return {
				continue
			}
			for _, ahead := range queue {
				if d.overtook(op, ahead, get) {
					d.problem("%s was queued behind %s and was granted first, as seen at %.3f ms", op, ahead, float64(get.Return)/1e6)
				}
			}
			queue = append(queue, op)
		}
		for _, ahead := range queue {
			for _, op := range later {
				if d.overtook(op, ahead, get) {
					d.problem("%s was requested while %s was queued, as seen at %.3f ms, and was granted first", op, ahead, float64(get.Return)/1e6)
				}
			}
		}
	}
}

// positionReserved is how long a client's queue position stays reserved after its server stops.
const positionReserved = storeapi.DefaultGracePeriod

// overtook reports whether op was granted its key before the conflicting request earlierOp,
// although getOp showed that earlierOp was queued first. Two shared requests are ordered only if
// all requests for their key have the same limit.
//
// Four cases do not count as overtaking:
//
//   - The client of earlierOp replaced its stream during the call. If the request's turn came before
//     it was resent, the server revoked the grant and passed the key to the next waiter (rule 9).
//   - earlierOp took longer than positionReserved, so it may have lost its queue position.
//   - earlierOp was retried, and the key may have been free for a whole TTL. The first attempt may
//     have been granted without the client knowing. After that hold expired, the retry would have
//     joined the end of the queue.
//   - earlierOp was retried, and its wait may have run out before op was granted. If the rejection
//     was lost, the retry can still have found the key free.
func (d *invariantChecker) overtook(op, earlierOp, getOp *Op) bool {
	shares := earlierOp.Asks[0].Mode == holdfast.Shared
	unordered := op.Asks[0].Mode == holdfast.Shared && !d.uniform[op.Asks[0].Key]
	// The wait may have been truncated to whole milliseconds.
	duringWait := op.Return < earlierOp.Call+(earlierOp.Wait-1)*1e6
	switch {
	case op.Outcome != Done || earlierOp.GaveUp || earlierOp.MayRemainQueued || shares && (unordered || earlierOp.Retried):
		return false
	case earlierOp.Outcome == Locked:
		return !earlierOp.Retried && duringWait // earlierOp stayed queued until its wait ran out
	case earlierOp.Held[0].Version < op.Held[0].Version || earlierOp.Return-earlierOp.Call >= int64(positionReserved):
		return false
	}
	return !earlierOp.Retried || duringWait && d.longestFree(earlierOp.Asks[0].Key, getOp.Call, op.Return) < earlierOp.Exp*1e6
}

// longestFree returns the longest interval between start and end during which key is not known to
// be held.
func (d *invariantChecker) longestFree(key string, start, end int64) int64 {
	var longest int64
	for _, h := range d.byKey[key] {
		if h.To <= h.From {
			continue
		}
		if h.From >= end {
			break
		}
		longest = max(longest, h.From-start)
		start = max(start, h.To)
	}
	return max(longest, end-start)
}
