package table

import "holdfast"

// WouldReject returns the blockers of a non-waiting Lock command if the table would reject it and
// no identical request is queued. Otherwise it returns nil. The slice is valid until the next
// Apply.
func (t *Table) WouldReject(cmd *Command) []holdfast.Blocker {
	r := t.requestOf(cmd)
	if t.grantable(r) || t.findSameRequest(r) != nil {
		return nil
	}
	t.out.reset()
	t.addBlockers(r)
	return t.out.Blockers
}
