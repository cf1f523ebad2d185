package table

import "errors"

// Level is the feature level of a table, which makes rolling upgrades safe. It determines which
// commands and fields the log may contain, and which corrections to the rules apply. The level is
// part of the replicated state, so all nodes agree on it.
//
// The leader proposes a RaiseLevel command only when every node supports the new level. After that,
// a binary that does not support the level rejects the log and its snapshots, instead of skipping
// what it does not understand.
type Level uint8

// The levels. Releases that predate levels support only level 0.
const (
	Level1 Level = 1 // Shorten commands, and Within in Lock commands
	Level2 Level = 2 // Transact commands
	Level3 Level = 3 // nested requests pass over all waiters that rule 3 names; see nearestConflicts

	// KnownLevel is the highest level that this binary supports.
	KnownLevel = Level3
)

// ErrNewer means that a log or snapshot has a level above KnownLevel.
var ErrNewer = errors.New("a newer version of holdfast has written it: start that one")

// Level returns the level of the table.
func (t *Table) Level() Level { return t.level }

// raiseLevel applies a RaiseLevel command.
func (t *Table) raiseLevel(level Level) {
	if t.level < Level3 && level >= Level3 {
		t.addWaitingHolders() // their nested requests may now pass over more waiters
	}
	t.level = max(t.level, level)
}
