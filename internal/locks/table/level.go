package table

import "errors"

// Level says which kinds of commands, and which of their fields, a log may contain, and which
// corrections of the rules apply to them. It is part of the table, so all nodes agree on it. A
// RaiseLevel command raises it; the leader proposes one only when every node knows the new level.
// After that, a binary that does not know the level rejects the log and its snapshots, instead of
// skipping what it does not understand.
type Level uint8

// The levels. Programs from before there were levels know level 0.
const (
	Level1 Level = 1 // Shorten commands, and Within in Lock commands
	Level2 Level = 2 // Transact commands
	Level3 Level = 3 // a queued nested request passes over every waiter that rule 3 names; see nearestConflicts

	// KnownLevel is the highest level that this program knows.
	KnownLevel = Level3
)

// ErrNewer means that a log or a snapshot has a level that this program does not know.
var ErrNewer = errors.New("a newer version of holdfast has written it: start that one")

// Level is the level of the table.
func (t *Table) Level() Level { return t.level }

// raiseLevel applies a RaiseLevel command.
func (t *Table) raiseLevel(level Level) {
	if t.level < Level3 && level >= Level3 {
		t.addWaitingHolders() // their nested requests may pass over more waiters from now on
	}
	t.level = max(t.level, level)
}
