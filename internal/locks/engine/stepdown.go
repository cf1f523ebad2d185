package engine

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// ApplyAfterStepDown applies a command that this process proposed as the leader, but that was
// committed only after the process had lost leadership.
//
// For a Lock, Extend or Transact command, the Result is empty and the client must retry. The new
// leader may already have started the TTLs of the holds, so this process cannot tell the client how
// long they will last.
//
// The second result lists the holds that the command created. This process never delivers them to
// their owners, but a later leader may.
func (e *Engine) ApplyAfterStepDown(cmd *table.Command) (r Result, grants []table.Grant) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, before := e.wallClock.now(), e.table.Version()
	out, _ := e.apply(cmd, now, false)
	add := func(uid string, tokens []holdfast.Token) {
		var created []holdfast.Token
		for _, token := range tokens {
			// Keep only the holds that this command created. The owner already knows about its
			// older holds.
			if token.Version > before {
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

// Undelivered takes grants that ApplyAfterStepDown returned, and returns those that this process
// has not delivered to their clients. The second result is false if Undelivered cannot tell, which
// happens in two cases:
//   - This process is the leader again, so a later response could still deliver a grant.
//   - The former lease clock, which recorded the deliveries, has been freed.
func (e *Engine) Undelivered(grants []table.Grant) ([]table.Grant, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != nil || e.formerClock == nil {
		return grants, false
	}
	return slices.DeleteFunc(grants, func(g table.Grant) bool {
		return !storeapi.Revocable(g.UID) || e.formerClock.HasDelivered(g.UID, g.Tokens)
	}), true
}
