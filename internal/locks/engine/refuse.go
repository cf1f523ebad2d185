package engine

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Refuse refuses a Lock command without the log, if the table would refuse it and not
// change. This is the usual case for clients that poll. It returns false if the command has
// to be applied, and while the mutex is locked, since the log then takes less time than
// waiting for the mutex.
func (e *Engine) RejectLocally(cmd *table.Command) (Result, bool) {
	if cmd.Op != table.Lock || cmd.Wait || !e.mu.TryLock() {
		return Result{}, false
	}
	defer e.mu.Unlock()
	if e.clock == nil {
		return Result{}, false
	}
	blockers := e.table.WouldReject(cmd)
	if len(blockers) == 0 || e.endPending(blockers) {
		return Result{}, false
	}
	return Result{Status: table.Rejected, Blockers: e.blockers(blockers)}, true
}

// endPending reports whether a command that ends one of the blocking holds may be on its
// way. Then the order of both commands in the log decides.
func (e *Engine) endPending(blockers []holdfast.Blocker) bool {
	return slices.ContainsFunc(blockers, func(b holdfast.Blocker) bool { return !b.Waiting && e.clock.EndPending(b.Key, b.UID) })
}
