package table

import (
	"cmp"
	"time"

	"holdfast"
)

// Change is the part of a Transact command that concerns one key.
//
// If UID is empty, the key must be free. If Exp is also positive, the key is then locked for the
// owner in Command.UID.
//
// If UID is set, that owner must have the hold that Token names. The Release field then ends the
// hold, and the NewNote and Exp fields modify it. If none of these three fields is set, the Change
// is only a precondition.
type Change struct {
	UID   string
	Token holdfast.Token // if UID is empty, only the key is set
	Note  string         // the note that the hold must have

	Release bool
	NewNote string // replaces the note; empty keeps it
	// Exp is the TTL of a new hold, or the new remaining TTL of an existing hold. Zero leaves the
	// TTL of an existing hold unchanged.
	Exp time.Duration
}

// createsHold reports whether c creates a hold on a free key.
func (c *Change) createsHold() bool { return c.UID == "" && c.Exp > 0 }

// CreatesHolds reports whether a Transact command would create any holds.
func (cmd *Command) CreatesHolds() bool { return len(newHoldAsks(cmd)) > 0 }

// transact applies a Transact command atomically. It changes nothing if any key or hold differs
// from what cmd expects. It also respects the queues like a Lock command that does not wait: it
// fails if an earlier waiter should get one of the keys first.
//
// The table does not check that an owner agrees to a change of its note. The caller must ensure
// that.
func (t *Table) transact(cmd *Command) {
	t.out.Status = Rejected
	for i := range cmd.Changes {
		if !t.matches(&cmd.Changes[i]) {
			return
		}
	}
	r := &t.incoming
	*r = request{position: notQueued, uid: cmd.UID, asks: newHoldAsks(cmd)}
	if !t.grantable(r) {
		t.addBlockers(r)
		return
	}
	t.out.OverLimit = t.exceededLimit(r, &cmd.Limits, false)
	if t.out.OverLimit != "" {
		t.out.Status = Limited
		return
	}
	asks := r.asks // save the slice, because r points to t.incoming, which is reused
	for i := range cmd.Changes {
		switch c := &cmd.Changes[i]; {
		case c.UID == "":
			// The key is free, so there is no hold to change. createHolds adds new holds below.
		case c.Release:
			t.endHold(t.exactHold(c.UID, c.Token), holdfast.EventReleased, "")
		case c.NewNote != "" || c.Exp != 0:
			t.renewHold(t.exactHold(c.UID, c.Token), c)
		}
	}
	t.out.Status = Done
	if len(asks) > 0 {
		t.out.Status = Granted
		t.createHolds(cmd)
	}
}

// createHolds creates the new holds of cmd's owner, all with the same version.
func (t *Table) createHolds(cmd *Command) {
	t.version++
	for i := range cmd.Changes {
		if c := &cmd.Changes[i]; c.createsHold() {
			r := &request{position: notQueued, uid: cmd.UID, exp: c.Exp, note: c.NewNote, asks: []holdfast.Ask{{Key: c.Token.Key}}}
			t.beginHold(r, &r.asks[0], t.version, nil)
			t.out.Tokens = append(t.out.Tokens, holdfast.Token{Key: c.Token.Key, Version: t.version})
		}
	}
}

// matches reports whether the precondition of c is met.
func (t *Table) matches(c *Change) bool {
	if c.UID == "" {
		return t.firstHold(c.Token.Key) == nil
	}
	h := t.exactHold(c.UID, c.Token)
	return h != nil && h.Note == c.Note
}

func newHoldAsks(cmd *Command) (asks []holdfast.Ask) {
	for i := range cmd.Changes {
		if c := &cmd.Changes[i]; c.createsHold() {
			asks = append(asks, holdfast.Ask{Key: c.Token.Key})
		}
	}
	return asks
}

// renewHold applies the note and TTL of c to h. Unlike extendHold, it may reduce the TTL.
func (t *Table) renewHold(h *hold, c *Change) {
	renewed := *h
	renewed.renewedIndex, renewed.Note, renewed.Exp = t.applied, cmp.Or(c.NewNote, h.Note), cmp.Or(c.Exp, h.Exp)
	if c.Exp != 0 {
		renewed.checkpoint = checkpoint{}
	}
	t.putHold(&renewed)
	t.emitHold(holdfast.EventExtended, &renewed, max(c.Exp, time.Millisecond), "")
}
