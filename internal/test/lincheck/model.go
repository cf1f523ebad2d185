package lincheck

import (
	"cmp"
	"slices"

	"holdfast"
)

// state is the state of the model after some steps. The package comment explains its time. It is never changed,
// only copied.
type state struct {
	now   int64     // the earliest moment of the last step
	last  uint64    // the newest version in an answer
	holds []hold    // ordered by key and uid
	open  []request // locks without a definite answer, in the order of their calls
}

// hold is a hold that may exist. From end on it may have expired.
type hold struct {
	key, uid string
	version  uint64
	mode     holdfast.Mode
	end      int64

	// An uncertain hold may have ended earlier, or may never have existed: no answer
	// has confirmed it to its owner, or an unlock of it has no answer.
	unconfirmed, unlocking bool
}

func (h *hold) uncertain() bool { return h.unconfirmed || h.unlocking }

// request is a lock call that may be granted from now on, and revoked again.
type request struct {
	id    int
	uid   string
	asks  []holdfast.Ask
	floor uint64 // its version is newer than this one: see Op.floor
}

func (s *state) equal(o *state) bool {
	return s.now == o.now && s.last == o.last && slices.Equal(s.holds, o.holds) &&
		slices.EqualFunc(s.open, o.open, func(a, b request) bool { return a.id == b.id })
}

// hash differs for most different states.
func (s *state) hash() uint64 {
	h := uint64(s.now)*31 + s.last
	for i := range s.holds {
		h = h*1099511628211 + s.holds[i].version + uint64(s.holds[i].end)
	}
	return h*31 + uint64(len(s.open))
}

// step applies one call to the model. If wrong is set, the call cannot have happened in this place of the order.
type step struct {
	state
	until     int64  // the moment of the answer
	violation string // why the call cannot have happened here; "" if it can
}

// apply applies a call, and returns why its answer is not possible here; "" if it is.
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
	// For a hold that may have expired, the time no longer matters. Clearing it makes
	// equivalent states equal, so that porcupine visits them once.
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

// hold returns the hold of uid on key, to be changed; nil if there is none.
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

// end removes a hold. If nothing else can have ended it, it has expired, so the step is not before that.
func (t *step) end(key, uid string) {
	i, ok := t.find(key, uid)
	if !ok {
		return
	}
	h := &t.holds[i]
	// An upgrade without an answer may have replaced it.
	upgraded := h.mode == holdfast.Shared && t.mayBeGranted(uid, holdfast.Ask{Key: key}, holdfast.VersionEnd)
	if !h.uncertain() && !upgraded {
		t.delay(h.end, "the hold of "+h.uid+" on "+h.key+" cannot have ended by then")
	}
	t.holds = slices.Delete(t.holds, i, i+1)
}

// delay moves the step to a later moment; it fails if the answer came before that.
func (t *step) delay(until int64, why string) {
	t.now = max(t.now, until)
	if t.now > t.until {
		t.fail(why)
	}
}

// mayBeGranted reports whether an open request of uid may have been granted the key with this version. When an
// upgrade is revoked, the shared hold from before returns with its older version.
func (t *step) mayBeGranted(uid string, ask holdfast.Ask, version uint64) bool {
	return slices.ContainsFunc(t.open, func(r request) bool {
		return r.uid == uid && slices.ContainsFunc(r.asks, func(a holdfast.Ask) bool {
			grants := a.Mode == holdfast.Exclusive || ask.Mode == holdfast.Shared
			back := a.Mode == holdfast.Exclusive && ask.Mode == holdfast.Shared
			return a.Key == ask.Key && (grants && r.floor < version || back)
		})
	})
}

// endConflicts ends all holds that exclude the ask of uid (rule 2). For a new grant, fewer owners than the limit
// share the key.
func (t *step) endConflicts(uid string, ask holdfast.Ask, isNew bool) {
	var excluded []string
	var sharing []int64
	for i := range t.holds {
		h := &t.holds[i]
		switch {
		case h.key != ask.Key || h.uid == uid:
		case h.mode == holdfast.Exclusive || ask.Mode == holdfast.Exclusive:
			excluded = append(excluded, h.uid)
		case !h.uncertain():
			sharing = append(sharing, h.end)
		}
	}
	for _, other := range excluded {
		t.end(ask.Key, other)
	}
	if n := len(sharing); isNew && ask.Limit > 0 && n >= ask.Limit {
		slices.Sort(sharing)
		t.delay(sharing[n-ask.Limit], "too many share the key "+ask.Key)
	}
}

// granted checks the answer to a granted lock: rules 1 to 5.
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
		t.put(hold{key: ask.Key, uid: op.UID, version: token.Version, mode: ask.Mode})
	}
	for _, token := range op.Held {
		t.confirm(op.UID, token, op.Exp)
	}
}

func covers(held, asked holdfast.Mode) bool {
	return held == holdfast.Exclusive || asked == holdfast.Shared
}

// confirm records that an answer has confirmed a hold to its owner, which lasts for at least exp from now on.
// Only its owner can end it earlier.
func (t *step) confirm(uid string, token holdfast.Token, exp int64) {
	if h := t.hold(token.Key, uid); h != nil {
		h.unconfirmed = false
		h.end = max(h.end, t.now+exp*1e6)
	}
}

// exists expects that a hold exists; an open request may have been granted it.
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

// absent expects that a token names no hold.
func (t *step) absent(uid string, token holdfast.Token) {
	if h := t.hold(token.Key, uid); h != nil && h.version == token.Version {
		t.end(token.Key, uid)
	}
}

// refused checks a refusal: the holds of all its blockers, or of its cycle, exist at one moment.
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

// unlocked checks the answer to an unlock: rule 6.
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

// mayUnlock records an unlock without an answer, which may take effect from now on.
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
