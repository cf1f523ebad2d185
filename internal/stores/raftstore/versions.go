package raftstore

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
)

// Fencing tokens (versions) must keep increasing even if a disk, or a whole virtual machine, is
// rolled back to an earlier state (rule 5). A rollback also resets the token counter, so the leader
// regularly raises the counter to its wall clock in microseconds. The service grants fewer than a
// million locks per second, so the counter grows more slowly than this clock. Every token issued
// before the rollback is therefore below the current clock value.
//
// The leader raises the counter in the first entry of its term, and again whenever at least a
// second has passed. It does so by prepending a RaiseVersion command to an entry that is being
// written anyway. The command thus precedes every grant and costs no extra write.

const (
	// raiseInterval is the minimum time between two raises of the fencing token counter within one
	// term. One raise per term would not be enough. A virtual machine can be rolled back together
	// with its memory, and then continues in the same term. Only its wall clock shows that time has
	// passed.
	raiseInterval = time.Second

	// maxClockLead is how far the wall clock may be ahead of the last log entry's time and still be
	// trusted. A clock that is further ahead may be wrong, so the fencing token counter is not
	// raised to it. Such a mistake would be permanent, because the counter can never be lowered.
	maxClockLead = 365 * 24 * time.Hour
)

// firstRelease is the earliest time, in Unix milliseconds, that a log entry can really have been
// written. An earlier timestamp comes from a wrong clock: machines without a clock battery boot in
// 1970 or 2000.
var firstRelease = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// versions holds the state that decides when to raise the fencing token counter.
type versions struct {
	// lastRaise describes the last RaiseVersion command that this process has applied.
	lastRaise atomic.Pointer[versionRaise]
	// The latest field is the highest timestamp among the applied log entries, in Unix
	// milliseconds. Timestamps that fail the plausible check are ignored. Zero means that no
	// timestamp is known.
	latest atomic.Int64
	// clockImplausible is set once floorAt has logged a warning about the wall clock. Only the
	// writeEntries goroutine uses the field.
	clockImplausible bool
}

// versionRaise records a RaiseVersion command that has been applied.
type versionRaise struct {
	term  uint64 // term of the entry
	floor uint64
}

// The applied method must be called for each log entry that is applied. It remembers when the entry
// was appended, so that the plausible method can later compare that time with the wall clock.
//
// If the entry raised the fencing token counter, the floor argument is the value that it raised the
// counter to. Otherwise the argument is zero.
func (v *versions) applied(entry *raft.Log, floor uint64) {
	if floor != 0 {
		v.lastRaise.Store(&versionRaise{entry.Term, floor})
	}
	if now := appendTime(entry); now > v.latest.Load() && v.plausible(now) {
		v.latest.Store(now)
	}
}

// plausible reports whether a wall clock reading, in Unix milliseconds, can be trusted. If no valid
// entry time is known, every reading is trusted. Otherwise the reading must be at most maxClockLead
// after a reference time. The reference is the time of the last entry or the build time of this
// binary, whichever is later.
func (v *versions) plausible(now int64) bool {
	latest := v.latest.Load()
	return latest < firstRelease || now <= max(latest, engine.BuildTime().UnixMilli())+maxClockLead.Milliseconds()
}

// floorAt decides whether a log entry that is written at the given time must raise the fencing
// token counter. It returns the value to raise the counter to, or zero if no raise is due.
func (s *Store) floorAt(now time.Time) uint64 {
	v, clock := &s.versions, now.UnixMicro()
	last := v.lastRaise.Load()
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

// outOfVersions reports whether cmd must be rejected because the fencing tokens are used up. Only
// commands that could need a new token are rejected.
func (s *Store) outOfVersions(cmd *table.Command) bool {
	return (cmd.Op == table.Lock || cmd.Op == table.Transact) && s.engine.OutOfVersions()
}
