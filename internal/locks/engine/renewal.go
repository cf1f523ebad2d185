package engine

import (
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// NotRenewedSince returns the tokens of the holds that still exist and have not been renewed since
// the given time. A hold counts as renewed if its owner has extended it or locked it again.
func (e *Engine) NotRenewedSince(uid string, tokens []holdfast.Token, moment time.Time) (stale []holdfast.Token) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.notRenewedSince(uid, tokens, moment)
}

func (e *Engine) notRenewedSince(uid string, tokens []holdfast.Token, moment time.Time) (stale []holdfast.Token) {
	for i := range tokens {
		held := e.table.OnlyExtended(&table.Command{Op: table.Extend, UID: uid, Tokens: tokens[i : i+1]})
		if len(held) > 0 && e.clock != nil && !e.clock.RenewedSince(held[0].Key, uid, held[0].Exp, moment) {
			stale = append(stale, tokens[i])
		}
	}
	return stale
}
