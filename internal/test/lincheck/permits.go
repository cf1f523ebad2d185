package lincheck

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/verify"
)

// This file checks the rules of semaphores that need no linearization.

// limits checks that no semaphore grants too many permits (rule 2). A shared request may be granted
// only if its weight and the weights of the other holders add up to at most its limit.
func (d *invariantChecker) limits() {
	for i := range d.ops {
		op := &d.ops[i]
		if op.Kind != Lock || op.Outcome != Done || len(op.Held) != len(op.Asks) {
			continue
		}
		for i, ask := range op.Asks {
			earlier := slices.ContainsFunc(d.byOwner[ownerKey{op.UID, ask.Key}], func(o *Op) bool {
				return o != op && o.Call <= op.Return && (o.mayHaveCreatedHold(op) || slices.Contains(o.Held, op.Held[i]))
			})
			if ask.Limit == 0 || earlier {
				continue
			}
			if taken := d.permitsTaken(op, op.Held[i]); taken+verify.Permits(ask.Weight) > ask.Limit {
				d.problem("others held %d permits at the time of the grant: %s", taken, op)
			}
		}
	}
}

// permitsTaken returns the number of permits that other owners certainly held when the lock call op
// was granted token.
//
// A hold counts if it began before that grant and outlasted the call. It began earlier if it was
// confirmed before the call started, or if it has a lower version. The second condition covers the
// holds that were granted while op was waiting.
func (d *invariantChecker) permitsTaken(op *Op, token holdfast.Token) int {
	byOwner := map[string]int{}
	for _, h := range d.byKey[token.Key] {
		beganEarlier := h.From < op.Call || h.Version < token.Version
		if h.UID != op.UID && beganEarlier && op.Return < h.To {
			byOwner[h.UID] = verify.Permits(h.Weight)
		}
	}
	taken := 0
	for _, permits := range byOwner {
		taken += permits
	}
	return taken
}

// full reports whether the rejected call op found too few free permits for ask, judging by the
// holders in op.Blockers. A list of the maximum length may have been truncated, so it also counts as
// full.
func (op *Op) full(ask holdfast.Ask) bool {
	needed := verify.Permits(ask.Weight)
	for _, b := range op.Blockers {
		if b.Key == ask.Key && !b.Waiting {
			needed += verify.Permits(b.Weight)
		}
	}
	return ask.Limit > 0 && (needed > ask.Limit || len(op.Blockers) >= holdfast.MaxBlockers)
}

// askedExclusively reports whether uid has ever requested key in exclusive mode.
func (d *invariantChecker) askedExclusively(uid, key string) bool {
	return slices.ContainsFunc(d.asked[ownerKey{uid, key}], func(op *Op) bool {
		return slices.Contains(op.Asks, holdfast.Ask{Key: key})
	})
}

// weightsDoNotChange checks that all responses agree on the weight of a hold. Every request that was
// granted the hold must have asked for that weight, and every Get and rejection must show it.
//
// The check skips an owner that has requested the key exclusively. Its exclusive hold also satisfies
// a shared request that was already waiting, whatever the weight of that request.
func (d *invariantChecker) weightsDoNotChange() {
	permits := map[holdID]int{}
	check := func(id holdID, weight int32, op *Op) {
		before, known := permits[id]
		if !known {
			permits[id] = verify.Permits(weight)
			return
		}
		if before != verify.Permits(weight) && !d.askedExclusively(id.uid, id.Key) {
			d.problem("the hold of %s on %s has the weights %d and %d: %s", id.uid, id.Key, before, verify.Permits(weight), op)
		}
	}
	for i := range d.ops {
		op := &d.ops[i]
		switch {
		case op.Outcome == Locked:
			for _, b := range op.Blockers {
				if !b.Waiting {
					check(holdID{b.UID, holdfast.Token{Key: b.Key, Version: b.Version}}, b.Weight, op)
				}
			}
		case op.Outcome != Done:
		case op.Kind == Lock && len(op.Held) == len(op.Asks):
			for i, token := range op.Held {
				check(holdID{op.UID, token}, op.Asks[i].Weight, op)
			}
		case op.Kind == Get:
			for _, h := range op.Holders {
				check(holdID{h.UID, holdfast.Token{Key: op.Keys[0], Version: h.Version}}, h.Weight, op)
			}
		}
	}
}

// uniformSemaphores returns the keys that every request in the history shares with the same limit.
// On such a key, no request fits unless the earlier waiters fit too.
func (d *invariantChecker) uniformSemaphores() map[string]bool {
	limits, uniform := map[string]int{}, map[string]bool{}
	for i := range d.ops {
		for _, ask := range d.ops[i].Asks {
			limit, known := limits[ask.Key]
			limits[ask.Key] = ask.Limit
			uniform[ask.Key] = ask.Limit > 0 && (!known || uniform[ask.Key] && limit == ask.Limit)
		}
	}
	return uniform
}

// WeightedGrants returns the number of holds in history that take more than one permit.
func WeightedGrants(history []Op) int {
	holds := map[holdfast.Token]bool{}
	for i := range history {
		op := &history[i]
		if op.Kind != Lock || op.Outcome != Done || len(op.Held) != len(op.Asks) {
			continue
		}
		for i, ask := range op.Asks {
			if ask.Weight > 1 {
				holds[op.Held[i]] = true
			}
		}
	}
	return len(holds)
}
