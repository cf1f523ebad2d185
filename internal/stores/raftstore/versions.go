package raftstore

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
)

// Versions must grow even if a disk, or a machine with its memory, was restored to an earlier state (rule 5). The versions after
// that state are lower than the current wall clock in µs, since the service grants fewer than a million locks a second. So the
// leader raises versions to its wall clock: with the first entry of its term, and again with the next entry after a second or
// more. The command is the first one in an entry that is written anyway. So no lock is granted before it, and no lock waits for
// it.

const (
	// raiseInterval is the time after which an entry raises versions again. A machine that was restored with its memory can
	// notice that only by its clock.
	raiseInterval = time.Second

	// maxClockLead is how far the wall clock may be ahead of the last entry. If it is further ahead, it may be wrong, and a raise
	// cannot be undone.
	maxClockLead = 365 * 24 * time.Hour
)

// firstRelease is earlier than any correct time of an entry. Machines without a battery start in 1970 or 2000.
var firstRelease = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// versions decides when to raise the versions.
type versions struct {
	raised           atomic.Pointer[raise] // the last raise of this process
	latest           atomic.Int64          // the time of the last entry with a credible time, in ms since 1970; zero if it is not known
	clockImplausible bool                  // the clock is wrong, which was logged; only used by writeEntries
}

// raise is a RaiseVersion command that was applied.
type raise struct {
	term  uint64 // of the entry
	floor uint64
}

// applied records the time of an entry, and the version to which it raises.
func (v *versions) applied(entry *raft.Log, floor uint64) {
	if floor != 0 {
		v.raised.Store(&raise{entry.Term, floor})
	}
	if now := appendTime(entry); now > v.latest.Load() && v.plausible(now) {
		v.latest.Store(now)
	}
}

// credible reports whether a time in ms since 1970 is at most maxClockLead after the last entry, or after the build of this
// program.
func (v *versions) plausible(now int64) bool {
	latest := v.latest.Load()
	return latest < firstRelease || now <= max(latest, engine.BuildTime().UnixMilli())+maxClockLead.Milliseconds()
}

// floorAt returns the version to which an entry that is written now must raise; zero for none.
func (s *Store) floorAt(now time.Time) uint64 {
	v, clock := &s.versions, now.UnixMicro()
	last := v.raised.Load()
	if last != nil && last.term == s.raft.CurrentTerm() && clock < int64(last.floor)+raiseInterval.Microseconds() {
		return 0
	}
	if clock < engine.MaxClock && v.plausible(now.UnixMilli()) {
		v.clockImplausible = false
		return uint64(max(clock, 0))
	}
	if !v.clockImplausible {
		v.clockImplausible = true
		details := []any{"clock", now.UTC()}
		if latest := v.latest.Load(); latest != 0 {
			details = append(details, "last", time.UnixMilli(latest).UTC())
		}
		s.options.Logger.Warn("the wall clock is more than a year ahead of the last change, so versions do not follow it", details...)
	}
	return 0
}

// outOfVersions reports whether a command must be refused, since it may be granted a version that is too high.
func (s *Store) outOfVersions(cmd *table.Command) bool {
	return (cmd.Op == table.Lock || cmd.Op == table.Transact) && s.engine.OutOfVersions()
}
