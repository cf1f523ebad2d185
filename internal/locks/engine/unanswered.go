package engine

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/table"
)

// ApplyUnanswered applies a command from the time when this process was the leader, after it has lost the leadership. Another
// leader may have started the time to live of the holds before, so the result of a Lock or Extend is not returned: its client
// has to ask again. grants has the holds that the command has created. No answer of this process delivers them, but one of a
// later leader may.
func (e *Engine) ApplyAfterStepDown(cmd *table.Command) (r Result, grants []table.Grant) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, before := e.wallClock.now(), e.table.Version()
	out, _ := e.apply(cmd, now, false)
	add := func(uid string, tokens []holdfast.Token) {
		var created []holdfast.Token
		for _, token := range tokens {
			if token.Version > before { // the owner has known all others before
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

// Undelivered returns the holds of grants from ApplyUnanswered that no answer of this process has delivered. It returns false
// while the lease clock still runs, or runs again: then there may be such an answer later.
func (e *Engine) Undelivered(grants []table.Grant) ([]table.Grant, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != nil || e.formerClock == nil {
		return grants, false
	}
	return slices.DeleteFunc(grants, func(g table.Grant) bool { return e.formerClock.HasDelivered(g.UID, g.Tokens) }), true
}
