package engine

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/table"
)

// ApplyAfterStepDown applies a command that this process proposed as the leader, after it has lost
// leadership. Another leader may already have started the TTLs of the holds, so r is empty for a
// Lock, Extend or Transact command, and the client must retry.
//
// grants lists the holds that the command created. This process never delivers them, but a later
// leader may.
func (e *Engine) ApplyAfterStepDown(cmd *table.Command) (r Result, grants []table.Grant) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, before := e.wallClock.now(), e.table.Version()
	out, _ := e.apply(cmd, now, false)
	add := func(uid string, tokens []holdfast.Token) {
		var created []holdfast.Token
		for _, token := range tokens {
			if token.Version > before { // the owner already knew about older holds
				created = append(created, token)
			}
		}
		if created != nil {
			grants = append(grants, table.Grant{UID: uid, Tokens: created})
		}
	}
	if out.Status == table.Granted {
		add(cmd.UID, out.Tokens)
	}
	for i := range out.Grants {
		add(out.Grants[i].UID, out.Grants[i].Tokens)
	}
	if cmd.Op != table.Lock && cmd.Op != table.Extend && cmd.Op != table.Transact {
		r = e.result(cmd, now, out)
	}
	return r, grants
}

// Undelivered filters grants from ApplyAfterStepDown down to those that this process has not
// delivered. It returns false while a lease clock is running here, because a later response could
// still deliver them, and also if the former clock is no longer available.
func (e *Engine) Undelivered(grants []table.Grant) ([]table.Grant, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != nil || e.formerClock == nil {
		return grants, false
	}
	return slices.DeleteFunc(grants, func(g table.Grant) bool { return e.formerClock.HasDelivered(g.UID, g.Tokens) }), true
}
