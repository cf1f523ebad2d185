package engine

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/table"
)

// RejectLocally rejects a non-waiting Lock command without writing it to the log. A rejection that
// leaves the table unchanged needs no log entry. Clients that poll for a held key cause many such
// rejections.
//
// RejectLocally returns false if the command must go through the log. It also returns false if the
// mutex is busy, because writing to the log is faster than waiting for the mutex.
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

// endPending reports whether a command in flight may be about to end one of the blocking holds. If
// so, the lock request must go through the log. The log then decides which of the two commands
// comes first.
func (e *Engine) endPending(blockers []holdfast.Blocker) bool {
	return slices.ContainsFunc(blockers, func(b holdfast.Blocker) bool { return !b.Waiting && e.clock.EndPending(b.Key, b.UID) })
}
