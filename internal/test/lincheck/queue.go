package lincheck

import (
	"slices"
	"sort"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Rules 3, 4 and 8, as far as they can be checked without an order of the calls:
// the queue, and the order of grants.

// noneRefusedItsHold checks that no owner is refused a key that it holds (rule 4).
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

// queuedHaveAsked checks that every waiter that an answer names has sent a request that waits.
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

// mayWait reports whether an owner may have been queued for a key at some moment of a call.
func (d *invariantChecker) mayWait(uid, key string, during *Op) bool {
	return slices.ContainsFunc(d.waits[ownerKey{uid, key}], func(o *Op) bool {
		return o.Wait > 0 && o.Call <= during.Return && (o.Outcome == Open || o.MayRemainQueued || o.Return >= during.Call ||
			o.isGivenUp() && o.Return+int64(orphanTime) >= during.Call) // an attempt whose server has died leaves the queue later
	})
}

// grantedInOrder checks that no request overtakes another one (rule 3), for requests for one key whose owner
// sends no other request. A waiter is granted before the waiters that Get shows after it, and before requests sent after
// the Get.
func (d *invariantChecker) grantedInOrder() {
	asked := map[string]int{}
	for i := range d.ops {
		if op := &d.ops[i]; op.Kind == Lock {
			asked[op.UID]++
		}
	}
	ended := map[ownerKey]*Op{}   // requests that were granted, or whose wait expired
	granted := map[string][]*Op{} // the granted ones by key, in the order of their calls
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
		var queue []*Op // the waiters so far, in the order of the queue
		for _, w := range get.Waiters {
			op := ended[ownerKey{w.UID, key}]
			if op == nil {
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

// positionReserved is how long the queue position of a client is reserved when its server has stopped.
const positionReserved = storeapi.DefaultGracePeriod

// overtook reports whether op was granted a key before `ahead`, which Get showed ahead of it in the queue and which
// cannot share the key with it.
//
// A request that took longer than positionReserved may have lost its queue position. A request that was retried
// may have been granted the key without a delivered answer, and queued again after that hold had expired. So it
// counts only if the key was never free for long enough.
func (d *invariantChecker) overtook(op, ahead, get *Op) bool {
	shares := ahead.Asks[0].Mode == holdfast.Shared
	switch {
	case op.Outcome != Done || ahead.GaveUp || shares && (op.Asks[0].Mode == holdfast.Shared || ahead.Retried):
		return false
	case ahead.Outcome == Locked:
		// It stayed queued until its wait was over. The wait may have been cut to
		// whole milliseconds.
		return !ahead.Retried && op.Return < ahead.Call+(ahead.Wait-1)*1e6
	case ahead.Held[0].Version < op.Held[0].Version || ahead.Return-ahead.Call >= int64(positionReserved):
		return false
	}
	return !ahead.Retried || d.longestFree(ahead.Asks[0].Key, get.Call, op.Return) < ahead.Exp*1e6
}

// longestFree returns the longest time within a span during which no hold on the key is certain.
func (d *invariantChecker) longestFree(key string, from, to int64) int64 {
	var longest int64
	for _, h := range d.byKey[key] {
		if h.To <= h.From {
			continue
		}
		if h.From >= to {
			break
		}
		longest = max(longest, h.From-from)
		from = max(from, h.To)
	}
	return max(longest, to-from)
}
