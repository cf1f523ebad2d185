package lincheck

import (
	"cmp"
	"slices"
	"strings"

	"holdfast"
)

// This file uses the recorded responses to work out two things: when an owner certainly holds a
// key, and which holds may exist at all.

// holdID identifies a hold. Redis clients see no versions, so for a Redis client one holdID covers
// all holds of one owner on one key.
type holdID struct {
	uid string
	holdfast.Token
}

// holdOps lists the calls that concern one hold, in start order.
type holdOps struct {
	mode     holdfast.Mode
	weight   int32 // the highest weight of the requests that were granted the hold
	confirms []*Op // calls whose response told the owner that it has the hold
	ends     []*Op // calls that may have released the hold or shortened its TTL
}

// index adds op to the checker's indexes. Calls must be added in start order.
func (d *invariantChecker) index(op *Op) {
	if op.Kind == Lock {
		for _, ask := range op.Asks {
			o := ownerKey{op.UID, ask.Key}
			d.asked[o] = append(d.asked[o], op)
			for _, uid := range append([]string{op.UID}, op.Within...) {
				d.waits[ownerKey{uid, ask.Key}] = append(d.waits[ownerKey{uid, ask.Key}], op)
			}
			if op.Outcome != NoEffect {
				d.byOwner[o] = append(d.byOwner[o], op)
			}
		}
	}
	if op.Kind == Unlock && op.Outcome != NoEffect || op.Kind == Extend && op.Redis {
		for _, token := range op.Tokens {
			a := d.opsOf(op.UID, token)
			a.ends = append(a.ends, op)
		}
	}
	if op.Outcome == Done && (op.Kind == Lock || op.Kind == Extend || op.Kind == Holding) {
		for i, token := range op.Held {
			a := d.opsOf(op.UID, token)
			a.confirms = append(a.confirms, op)
			if i < len(op.Asks) && op.Asks[i].Mode == holdfast.Exclusive {
				a.mode = holdfast.Exclusive
			}
			if i < len(op.Asks) {
				a.weight = max(a.weight, op.Asks[i].Weight)
			}
		}
	}
}

func (d *invariantChecker) opsOf(uid string, token holdfast.Token) *holdOps {
	id := holdID{uid, token}
	if d.byToken[id] == nil {
		d.byToken[id] = &holdOps{mode: holdfast.Shared}
	}
	return d.byToken[id]
}

// findConfirmed computes the intervals in which each hold certainly existed. An interval starts
// with a response that confirmed the hold. It ends at the earliest time at which the hold can have
// expired or been released.
func (d *invariantChecker) findConfirmed() {
	for id, a := range d.byToken {
		ends := a.ends
		// An exclusive request by the same owner can end a shared hold by upgrading it.
		if a.mode == holdfast.Shared {
			for _, op := range d.byOwner[ownerKey{id.uid, id.Key}] {
				if slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool { return ask.Key == id.Key && ask.Mode == holdfast.Exclusive }) {
					ends = append(slices.Clip(ends), op)
				}
			}
		}
		for _, s := range certain(a.confirms, ends, id.Version != 0) {
			h := &confirmed{Token: id.Token, UID: id.uid, Mode: a.mode, Weight: a.weight, From: s.from, To: s.to}
			d.byHolder[ownerKey{id.uid, id.Key}] = append(d.byHolder[ownerKey{id.uid, id.Key}], h)
			d.byKey[id.Key] = append(d.byKey[id.Key], h)
		}
	}
	for _, holds := range d.byKey {
		slices.SortFunc(holds, func(a, b *confirmed) int {
			return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Version, b.Version), cmp.Compare(a.UID, b.UID))
		})
	}
}

type span struct{ from, to int64 }

// certain returns the intervals during which a hold certainly existed. The confirms argument lists
// the calls whose responses confirmed the hold. The ends argument lists the calls that may have
// ended it.
//
// A confirmation is ignored if an earlier request could still take effect and end the hold.
//
// The versioned argument is true if all confirmations name the same version. They then refer to one
// uninterrupted hold, which must also have existed between them.
func certain(confirms, ends []*Op, versioned bool) []span {
	var spans []span
	last := int64(0) // start time of the last confirmation that was used
	for _, op := range confirms {
		if op.Kind == Holding {
			spans = append(spans, span{op.Call, op.Return})
			continue
		}
		if slices.ContainsFunc(ends, func(end *Op) bool { return end.Call < op.Call && end.Kind != Extend && !end.settledBefore(op) }) {
			continue
		}
		s := span{op.Return, op.Call + op.Exp*1e6}
		ended := false // whether the hold may have ended between the previous confirmation and op
		for _, end := range ends {
			if end.Kind == Extend {
				if end != op && !end.settledBefore(op) {
					s.to = min(s.to, end.Call+end.Exp*1e6)
				}
				continue
			}
			if end.Call >= op.Call {
				s.to = min(s.to, end.Call)
			}
			ended = ended || last <= end.Call && end.Call < op.Call
		}
		if n := len(spans); n > 0 && !ended && (versioned || s.from <= spans[n-1].to) {
			spans[n-1] = span{min(spans[n-1].from, s.from), max(spans[n-1].to, s.to)}
		} else {
			spans = append(spans, s)
		}
		last = op.Call
	}
	return spans
}

// settledBefore reports whether op can no longer take effect by the time that laterOp takes effect.
// If so, op cannot end a hold that laterOp obtains. It returns true in two cases:
//
//   - op completed before laterOp started.
//   - The client abandoned op, and sent laterOp to the same server at least laterOp.Apart
//     milliseconds after op.
func (op *Op) settledBefore(laterOp *Op) bool {
	if op.Kind == Lock || op.Return == 0 || op.Return > laterOp.Call {
		return false
	}
	if op.Outcome != Done && op.Kind == Unlock && laterOp.Kind == Extend && !laterOp.Redis && laterOp.Apart > 0 {
		// Over HTTP, an extension may overtake an abandoned unlock on another connection. The
		// server makes lock requests wait for such an unlock, but not extensions.
		return false
	}
	return op.Outcome == Done || op.Server != "" && op.Server == laterOp.Server && laterOp.Call-op.Call >= laterOp.Apart*1e6
}

// holdsThroughout reports whether uid certainly held token for the whole duration of op.
func (d *invariantChecker) holdsThroughout(uid string, token holdfast.Token, op *Op) bool {
	return slices.ContainsFunc(d.byHolder[ownerKey{uid, token.Key}], func(h *confirmed) bool {
		return h.Token == token && h.From < op.Call && op.Return < h.To
	})
}

// holdsAreNotLost checks that no unlock or extension reports a hold as missing while it certainly
// exists.
func (d *invariantChecker) holdsAreNotLost() {
	for i := range d.ops {
		op := &d.ops[i]
		if op.Outcome != Done || op.Kind != Unlock && op.Kind != Extend {
			continue
		}
		for _, token := range op.Tokens {
			if slices.Contains(op.Held, token) {
				continue
			}
			a := d.opsOf(op.UID, token)
			others := slices.DeleteFunc(slices.Clone(a.ends), func(end *Op) bool { return end == op })
			if a.mode == holdfast.Exclusive && slices.ContainsFunc(certain(a.confirms, others, token.Version != 0), func(s span) bool {
				return s.from < op.Call && op.Return < s.to
			}) {
				d.problem("the owner was told that it holds the key, and then that it does not: %s", op)
			}
		}
	}
}

// orphanTime is how long the service may take to release a hold that it granted to an abandoned
// request. It allows for three delays:
//
//   - A server notices that another server has died.
//   - The queue positions of the dead server's clients stay reserved for a while.
//   - The client tries to withdraw the request.
const orphanTime = 3 * positionReserved

// noOrphanedHolds checks that abandoned requests leave nothing behind (rule 9). It examines the
// result of each Get. Every hold must have been delivered to its client, and not released since.
// Every waiter must belong to a client that is still waiting. Requests that ended less than
// orphanTime before the Get are exempt.
func (d *invariantChecker) noOrphanedHolds() {
	for i := range d.ops {
		get := &d.ops[i]
		if get.Kind != Get || get.Outcome != Done {
			continue
		}
		for _, h := range get.Holders {
			if why := d.leftover(h, get.Keys[0], get.Call-int64(orphanTime)); why != "" {
				d.problem("%s: %s holds %s: %s", why, h.UID, get.Keys[0], get)
			}
		}
		for _, w := range get.Waiters {
			if d.askedSince(w.UID, get.Keys[0], get.Call-int64(orphanTime)) {
				continue
			}
			d.problem("a request that waits for no client: %s waits for %s: %s", w.UID, get.Keys[0], get)
		}
	}
}

// askedSince reports whether uid has a lock request for key that was still active at the given time
// or later.
func (d *invariantChecker) askedSince(uid, key string, moment int64) bool {
	return slices.ContainsFunc(d.asked[ownerKey{uid, key}], func(op *Op) bool { return op.Return == 0 || op.Return+op.ExtraMillis*1e6 >= moment })
}

// leftover explains why the hold h on key should not exist, or returns "" if the hold may exist.
//
// The service needs some time to clean up after a request. So the hold is allowed if its owner has
// a request for key that had not ended before the cutoff time.
func (d *invariantChecker) leftover(h holdfast.Holder, key string, cutoff int64) string {
	if d.askedSince(h.UID, key, cutoff) {
		return "" // the owner requested the key so recently that its client may still withdraw the request
	}
	if slices.ContainsFunc(d.asked[ownerKey{h.UID, key}], func(op *Op) bool { return op.Outcome == Open && !op.GaveUp }) {
		return "" // the client knows that the outcome is unknown, so it is responsible for any hold
	}
	a := d.byToken[holdID{h.UID, holdfast.Token{Key: key, Version: h.Version}}]
	if a == nil || len(a.confirms) == 0 {
		return "a hold that no client was told of"
	}
	last := a.confirms[len(a.confirms)-1]
	if last.Exp > 0 && last.Server != "" && last.Return+(last.Exp+last.ExtraMillis)*1e6 < cutoff && !d.mayBeRenewedAfter(last, h.UID, key) {
		return "a hold that has outlived its time to live"
	}
	for _, end := range a.ends {
		switch {
		case end.Kind != Unlock || end.Call < last.Call || end.Return >= cutoff:
		case end.Outcome == Done:
			return "a hold that no client was told of since its release"
		case end.Unanswered:
			return "a hold whose owner has released it"
		}
	}
	return ""
}

// mayBeRenewedAfter reports whether the hold of uid on key may have been renewed after the given
// confirmation. It considers only requests whose outcome is unknown.
func (d *invariantChecker) mayBeRenewedAfter(confirmation *Op, uid, key string) bool {
	return slices.ContainsFunc(d.ops, func(op Op) bool {
		return op.UID == uid && op.Outcome == Open && op.Call+op.Apart*1e6 > confirmation.Call &&
			(slices.ContainsFunc(op.Asks, func(ask holdfast.Ask) bool { return ask.Key == key }) ||
				op.Kind == Extend && slices.ContainsFunc(op.Tokens, func(token holdfast.Token) bool { return token.Key == key }))
	})
}

// unknownIsNotRejection checks that an unknown outcome is never reported to a Redis client as an
// ERR reply. Some clients take such a reply to mean that they do not own the lock.
func (d *invariantChecker) unknownIsNotRejection() {
	for i := range d.ops {
		if op := &d.ops[i]; op.Redis && op.Kind != Lock && op.Outcome == Open && strings.HasPrefix(op.Error, "ERR") {
			d.problem("an unknown outcome that looks like a refusal: %s: %s", op.Error, op)
		}
	}
}
