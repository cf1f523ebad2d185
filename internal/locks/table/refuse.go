package table

import "holdfast"

// OnlyRefused returns the blockers of a Lock command that does not wait, if the table would refuse it. Otherwise it returns nil.
// The slice is valid until the next Apply.
func (t *Table) WouldReject(cmd *Command) []holdfast.Blocker {
	r := t.requestOf(cmd)
	if t.grantable(r) || t.findSameRequest(r) != nil {
		return nil
	}
	t.out.reset()
	t.addBlockers(r)
	return t.out.Blockers
}
