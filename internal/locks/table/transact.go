package table

import (
	"cmp"
	"time"

	"holdfast"
)

// Change is a part of a Transact command. If UID is empty, the key must be free, and the command's owner gets a hold on it if Exp
// is set. Otherwise the owner must have the hold, which is released, changed, or only compared if no other field is set.
type Change struct {
	UID   string
	Token holdfast.Token // has no version if UID is empty
	Note  string         // the note that the hold must have

	Release bool
	NewNote string        // replaces the note; empty to keep it
	Exp     time.Duration // the time to live of a new hold, or the new remaining time of an existing one; zero to keep that
}

// takes reports whether the change creates a hold on a free key.
func (c *Change) createsHold() bool { return c.UID == "" && c.Exp > 0 }

// Takes reports whether a Transact command creates holds.
func (cmd *Command) CreatesHolds() bool { return len(newHoldAsks(cmd)) > 0 }

// transact makes all changes, or none if one of the keys or holds is not as the command says. The caller must make sure that an
// owner agrees to a change of its note; the table does not check that. Like a Lock command that does not wait, transact grants no
// key that a queued request is to get first.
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
	if t.out.OverLimit = t.exceededLimit(r, &cmd.Limits, false); t.out.OverLimit != "" {
		t.out.Status = Limited
		return
	}
	asks := r.asks // later changes also use t.incoming
	for i := range cmd.Changes {
		switch c := &cmd.Changes[i]; {
		case c.UID == "": // only compared
		case c.Release:
			t.endHold(t.exactHold(c.UID, c.Token), holdfast.EventReleased, "")
		case c.NewNote != "" || c.Exp != 0:
			t.renewHold(t.exactHold(c.UID, c.Token), c)
		}
	}
	if t.out.Status = Done; len(asks) > 0 {
		t.out.Status = Granted
		t.createHolds(cmd)
	}
}

// takeFree creates the new holds of the command's owner, which share one version.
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

// isAsRead reports whether the hold or the free key is still as the change says.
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

// renewHold replaces the note and the time to live of a hold, which may get shorter.
func (t *Table) renewHold(h *hold, c *Change) {
	renewed := *h
	renewed.renewedIndex, renewed.Note, renewed.Exp = t.applied, cmp.Or(c.NewNote, h.Note), cmp.Or(c.Exp, h.Exp)
	t.putHold(&renewed)
	t.emitHold(holdfast.EventExtended, &renewed, max(c.Exp, time.Millisecond), "")
}
