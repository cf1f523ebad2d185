package lincheck

import (
	"cmp"
	"slices"

	"holdfast"
	"holdfast/internal/locks/verify"
)

// state is an immutable state of the model. The package comment explains how it represents time.
type state struct {
	// The now field is the model's clock. It is the earliest time at which the most recently
	// applied call can have taken effect.
	now   int64
	last  uint64    // highest version returned so far
	holds []hold    // ordered by key and uid
	open  []request // lock calls with an unknown outcome, in start order
}

// hold is a hold that may exist. Its end field is the earliest time at which it can expire.
type hold struct {
	key, uid string
	version  uint64
	mode     holdfast.Mode
	weight   int32 // a lower bound; zero if no grant has shown the weight
	end      int64

	// Either of these flags means that the hold may have ended early or never have existed:
	//
	//   - unconfirmed: no response has told the owner that it has this hold.
	//   - unlocking: an unlock of this hold has an unknown outcome.
	unconfirmed, unlocking bool
}

func (h *hold) uncertain() bool { return h.unconfirmed || h.unlocking }

// request is a lock call with an unknown outcome. It may be granted or revoked at any later time.
type request struct {
	id    int
	uid   string
	asks  []holdfast.Ask
	floor uint64 // a grant to this request must have a higher version; see Op.floor
}

func (s *state) equal(o *state) bool {
	return s.now == o.now && s.last == o.last && slices.Equal(s.holds, o.holds) &&
		slices.EqualFunc(s.open, o.open, func(a, b request) bool { return a.id == b.id })
}

// hash returns a hash of s that is consistent with equal.
func (s *state) hash() uint64 {
	h := uint64(s.now)*31 + s.last
	for i := range s.holds {
		h = h*1099511628211 + s.holds[i].version + uint64(s.holds[i].end)
	}
	return h*31 + uint64(len(s.open))
}

// step is a mutable copy of a state, to which one call is being applied.
type step struct {
	state
	until     int64  // when the call returned
	violation string // why the call cannot be linearized here, or ""
}

// apply returns the state that results from applying op to s. If op's response is impossible in s,
// the second result explains why. Otherwise the second result is empty.
func (s *state) apply(op *Op) (*state, string) {
	t := &step{until: op.Return}
	t.state = state{now: max(s.now, op.Call), last: s.last, holds: slices.Clone(s.holds), open: s.open}
	switch {
	case op.Kind == Lock && op.Outcome == Open:
		t.open = append(slices.Clip(t.open), request{op.ID, op.UID, op.Asks, op.floor})
	case op.Kind == Lock && op.Outcome == attemptsEnd:
		t.open = slices.DeleteFunc(slices.Clone(t.open), func(r request) bool { return r.id == op.ID })
	case op.Kind == Lock && op.Outcome == Done:
		t.granted(op)
	case op.Kind == Lock:
		t.rejected(op)
	case op.Kind == Unlock && op.Outcome == Open:
		t.mayUnlock(op)
	case op.Kind == Unlock:
		t.unlocked(op)
	case op.Kind == Extend:
		t.extended(op)
	case op.Kind == CheckKeys:
		t.checked(op)
	case op.Kind == Get:
		t.got(op)
	}
	if t.now > t.until {
		t.fail("it was answered too early")
	}
	// Once a hold may have expired, its deadline no longer matters. Clearing it makes equivalent
	// states equal, so that porcupine visits them only once.
	for i := range t.holds {
		if h := &t.holds[i]; h.end <= t.now {
			h.end = 0
		}
	}
	return &t.state, t.violation
}

func (t *step) fail(why string) {
	if t.violation == "" {
		t.violation = why
	}
}

func (t *step) find(key, uid string) (int, bool) {
	return slices.BinarySearchFunc(t.holds, hold{key: key, uid: uid}, func(a, b hold) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.uid, b.uid))
	})
}

// hold returns a pointer to the hold of uid on key, or nil if there is none.
func (t *step) hold(key, uid string) *hold {
	if i, ok := t.find(key, uid); ok {
		return &t.holds[i]
	}
	return nil
}

func (t *step) put(h hold) {
	i, ok := t.find(h.key, h.uid)
	if !ok {
		t.holds = slices.Insert(t.holds, i, hold{})
	}
	t.holds[i] = h
	t.last = max(t.last, h.version)
}

// end removes the hold of uid on key from the model, because the current call shows that the hold
// is gone.
//
// If no other call can have ended the hold, it must have expired. The current call then cannot take
// effect before the hold's deadline, so end moves the step's time forward to that deadline.
func (t *step) end(key, uid string) {
	i, ok := t.find(key, uid)
	if !ok {
		return
	}
	h := &t.holds[i]
	// The owner may have an upgrade request with an unknown outcome. The upgrade may have replaced
	// the shared hold, which then ended before its deadline.
	upgraded := h.mode == holdfast.Shared && t.mayBeGranted(uid, holdfast.Ask{Key: key}, holdfast.VersionEnd)
	if !h.uncertain() && !upgraded {
		t.delay(h.end, "the hold of "+h.uid+" on "+h.key+" cannot have ended by then")
	}
	t.holds = slices.Delete(t.holds, i, i+1)
}

// delay records that the current call cannot take effect before the given time. If the call had
// already returned by that time, this order of calls is impossible, and the step fails with the
// given message.
func (t *step) delay(until int64, why string) {
	t.now = max(t.now, until)
	if t.now > t.until {
		t.fail(why)
	}
}

// mayBeGranted reports whether uid may have a hold that matches ask and has the given version. It
// looks for a lock request of uid that has an unknown outcome and can have created that hold.
//
// A request normally creates only versions above its floor (see Op.floor). The exception is an
// upgrade: revoking it restores the earlier shared hold, which has an older version.
func (t *step) mayBeGranted(uid string, ask holdfast.Ask, version uint64) bool {
	return slices.ContainsFunc(t.open, func(r request) bool {
		return r.uid == uid && slices.ContainsFunc(r.asks, func(a holdfast.Ask) bool {
			grants := a.Mode == holdfast.Exclusive || ask.Mode == holdfast.Shared
			back := a.Mode == holdfast.Exclusive && ask.Mode == holdfast.Shared
			return a.Key == ask.Key && (grants && r.floor < version || back)
		})
	})
}

// endConflicts makes room for granting ask to uid, by removing all holds that conflict with it
// (rule 2).
//
// The isNew argument says that the grant creates a new hold. On a semaphore, a new hold also needs
// as many free permits as its weight. If too few are free, endConflicts moves the step's time forward
// until enough of the other shared holds can have expired.
func (t *step) endConflicts(uid string, ask holdfast.Ask, isNew bool) {
	var excluded []string
	var sharing []hold
	for i := range t.holds {
		h := &t.holds[i]
		switch {
		case h.key != ask.Key || h.uid == uid:
		case h.mode == holdfast.Exclusive || ask.Mode == holdfast.Exclusive:
			excluded = append(excluded, h.uid)
		case !h.uncertain():
			sharing = append(sharing, *h)
		}
	}
	for _, other := range excluded {
		t.end(ask.Key, other)
	}
	if !isNew || ask.Limit == 0 {
		return
	}
	// The holds that expire last may remain. The first one that does not fit must have expired.
	slices.SortFunc(sharing, func(a, b hold) int { return cmp.Compare(b.end, a.end) })
	taken := verify.Permits(ask.Weight)
	for _, h := range sharing {
		taken += verify.Permits(h.weight)
		if taken > ask.Limit {
			t.delay(h.end, "too many share the key "+ask.Key)
			return
		}
	}
}

// granted applies a successful lock call, and checks rules 1 to 5.
func (t *step) granted(op *Op) {
	var fresh uint64
	last := t.last
	if len(op.Held) != len(op.Asks) {
		t.fail("not all keys or none")
		return
	}
	for i, token := range op.Held {
		ask := op.Asks[i]
		own := t.hold(ask.Key, op.UID)
		if own != nil && own.version == token.Version {
			if !covers(own.mode, ask.Mode) {
				if !t.mayBeGranted(op.UID, ask, token.Version) {
					t.fail("an upgrade kept its version")
				}
				own.mode = ask.Mode
				t.endConflicts(op.UID, ask, false)
			}
			t.hold(ask.Key, op.UID).weight = ask.Weight
			continue
		}
		if own != nil && covers(own.mode, ask.Mode) {
			t.end(ask.Key, op.UID)
		}
		before := t.mayBeGranted(op.UID, ask, token.Version)
		if !before {
			if token.Version <= last {
				t.fail("the version is not newer than those before")
			}
			if fresh != 0 && fresh != token.Version {
				t.fail("one grant has two new versions")
			}
			fresh = token.Version
		}
		t.endConflicts(op.UID, ask, !before)
		t.put(hold{key: ask.Key, uid: op.UID, version: token.Version, mode: ask.Mode, weight: ask.Weight})
	}
	for _, token := range op.Held {
		t.confirm(op.UID, token, op.Exp)
	}
}

func covers(held, asked holdfast.Mode) bool {
	return held == holdfast.Exclusive || asked == holdfast.Shared
}

// confirm records that a response has confirmed a hold to its owner. The hold then lasts for at
// least exp milliseconds, unless the owner releases it.
func (t *step) confirm(uid string, token holdfast.Token, exp int64) {
	if h := t.hold(token.Key, uid); h != nil {
		h.unconfirmed = false
		h.end = max(h.end, t.now+exp*1e6)
	}
}

// exists updates the model after a response has shown that uid holds the given token. If the model
// does not contain that hold yet, exists looks for a lock request with an unknown outcome that can
// have created it. It adds the hold if there is such a request, and fails the step if there is
// none.
func (t *step) exists(uid string, token holdfast.Token, mode holdfast.Mode) {
	own := t.hold(token.Key, uid)
	if own != nil && own.version == token.Version {
		return
	}
	ask := holdfast.Ask{Key: token.Key, Mode: mode}
	if !t.mayBeGranted(uid, ask, token.Version) {
		t.fail("there is no such hold of " + uid + " on " + token.Key)
		return
	}
	if own != nil {
		t.end(token.Key, uid)
	}
	t.endConflicts(uid, ask, false)
	t.put(hold{key: token.Key, uid: uid, version: token.Version, mode: mode, unconfirmed: true})
}

// absent asserts that uid does not have the hold named by token.
func (t *step) absent(uid string, token holdfast.Token) {
	if h := t.hold(token.Key, uid); h != nil && h.version == token.Version {
		t.end(token.Key, uid)
	}
}

// rejected applies a rejected lock call. The response names holds, either as blockers or as part of
// a deadlock cycle. All of these holds must exist at the same time.
func (t *step) rejected(op *Op) {
	for _, b := range op.Blockers {
		if !b.Waiting {
			t.exists(b.UID, holdfast.Token{Key: b.Key, Version: b.Version}, b.Mode)
		}
	}
	for i, link := range op.Cycle {
		uid := op.Cycle[(i+1)%len(op.Cycle)].UID
		if t.hold(link.Key, uid) == nil && !t.mayBeGranted(uid, holdfast.Ask{Key: link.Key, Mode: holdfast.Shared}, holdfast.VersionEnd) {
			t.fail(uid + " in the cycle does not hold " + link.Key)
		}
	}
}

// unlocked applies a completed unlock, and checks rule 6.
func (t *step) unlocked(op *Op) {
	for _, token := range op.Tokens {
		if !slices.Contains(op.Held, token) {
			t.absent(op.UID, token)
			continue
		}
		t.exists(op.UID, token, holdfast.Shared)
		if i, ok := t.find(token.Key, op.UID); ok {
			t.holds = slices.Delete(t.holds, i, i+1)
		}
	}
}

// mayUnlock applies an unlock whose outcome is unknown. Such an unlock may take effect at any later
// time.
func (t *step) mayUnlock(op *Op) {
	for _, token := range op.Tokens {
		if h := t.hold(token.Key, op.UID); h != nil && h.version == token.Version {
			h.unlocking = true
		}
	}
}

func (t *step) extended(op *Op) {
	for _, token := range op.Held {
		t.exists(op.UID, token, holdfast.Shared)
	}
	for _, token := range op.Lost {
		t.absent(op.UID, token)
	}
	if op.All {
		for _, h := range slices.Clone(t.holds) {
			if h.uid == op.UID && !slices.Contains(op.Held, holdfast.Token{Key: h.key, Version: h.version}) {
				t.end(h.key, h.uid)
			}
		}
	}
	for _, token := range op.Held {
		t.confirm(op.UID, token, op.Exp)
	}
}

func (t *step) checked(op *Op) {
	if op.AnyHeld {
		for _, key := range op.Keys {
			if slices.ContainsFunc(t.holds, func(h hold) bool { return h.key == key }) || slices.ContainsFunc(t.open, func(r request) bool {
				return slices.ContainsFunc(r.asks, func(a holdfast.Ask) bool { return a.Key == key })
			}) {
				return
			}
		}
		t.fail("none of the keys is held")
		return
	}
	for _, h := range slices.Clone(t.holds) {
		if slices.Contains(op.Keys, h.key) {
			t.end(h.key, h.uid)
		}
	}
}

func (t *step) got(op *Op) {
	key := op.Keys[0]
	listed := func(h hold) bool {
		return slices.ContainsFunc(op.Holders, func(l holdfast.Holder) bool { return l.UID == h.uid && l.Version == h.version })
	}
	for _, h := range slices.Clone(t.holds) {
		if h.key == key && !listed(h) {
			t.end(h.key, h.uid)
		}
	}
	for _, l := range op.Holders {
		t.exists(l.UID, holdfast.Token{Key: key, Version: l.Version}, l.Mode)
	}
}
