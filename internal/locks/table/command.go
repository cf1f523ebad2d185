package table

import (
	"time"

	"holdfast"
)

// Op says what a Command does.
type Op uint8

// The commands.
const (
	Lock         Op = iota + 1 // lock keys
	Unlock                     // release holds
	Extend                     // renew the time to live of holds
	Cancel                     // remove a request from the queue
	Revoke                     // undo an undelivered grant
	Expire                     // end expired holds
	Force                      // release the holds of all owners on a key
	RaiseVersion               // raise the version counter
	RaiseLevel                 // allow later commands that need a higher Level
	Shorten                    // limit the time to live of holds
	Transact                   // make several changes if some keys and holds are as they were read
)

// String returns the name of the op.
func (op Op) String() string {
	names := [...]string{"", "lock", "unlock", "extend", "cancel", "revoke", "expire", "force", "raise", "raise level", "shorten", "transact"}
	if int(op) < len(names) {
		return names[op]
	}
	return "unknown"
}

// Command is a change of the table. Op decides which fields matter; the others are ignored. Requests must be in their normal form
// (see [holdfast.LockRequest.Normal]): the table does not check them.
type Command struct {
	Op    Op
	Level Level // RaiseLevel: the new minimum of the level

	UID      string           // Lock, Unlock, Extend, Shorten, Revoke: the owner. Transact: the owner of the new holds, which has no others
	Keys     []holdfast.Ask   // Lock: the asks, each key once. The table keeps the slice, so it must not change afterwards
	Exp      time.Duration    // Lock, Extend, Shorten: time to live of the holds
	Note     string           // Lock
	Wait     bool             // Lock: queue the request if it cannot be granted now
	Within   []string         // Lock: the owners of outer holds, from Level1 on; see holdfast.LockRequest. The table keeps the slice
	Limits   Limits           // Lock, Transact
	Tokens   []holdfast.Token // Unlock, Revoke: what to release. Shorten: what to shorten. Extend: what to extend; nil for all that UID holds
	Ended    []OwnedToken     // Expire: the expired holds
	Changes  []Change         // Transact: one for each key
	AsOf     uint64           // Expire, Cancel, Revoke: Table.Applied when the caller decided on the command. Holds and requests renewed after that stay
	Position uint64           // Cancel: the queue position
	Key      string           // Force
	Reason   string           // Force, Expire with Forced
	By       string           // Force, Expire with Forced: the operator, if known; only for Past
	Forced   bool             // Expire: an operator releases the holds. This changes the events and Outcome.Freed, never the state
	Floor    uint64           // RaiseVersion: the new minimum of the counter

	// Time is when the command was proposed, in ms since 1970. The table only copies it to Past, and no rule depends on it.
	Time int64

	// Process identifies the process whose clock Time is from, and ClockSet is the sum of the steps of that clock since the
	// process began, in ms. Like Time, both only matter for Past. Process is not part of the command's message.
	Process    uint64
	ClockSteps int64
}

// OwnedToken is a token with its owner, which identifies a hold.
type OwnedToken struct {
	UID string
	holdfast.Token
}

// Status is the result of a Lock or Transact command.
type Status uint8

// The results of a Lock command. A Transact command is Granted, Refused or Limited, or Done if it takes no key. The status of all
// other commands is Done.
const (
	Done     Status = iota
	Granted         // Tokens are held
	Queued          // Position is the queue position
	Rejected        // the command does not wait, and Blockers conflict with it
	Deadlock        // waiting would close Cycle
	Limited         // the request would exceed a limit, which OverLimit names
)

// Outcome is the result of a command. Its slices belong to the table and are valid until the next Apply; the
// strings in them may be kept.
type Outcome struct {
	Status Status

	// Tokens are the holds that the command granted or kept (Lock and Transact, in the
	// order asked), extended (Extend), shortened (Shorten) or released
	// (Unlock, Revoke, in the order given; Expire).
	Tokens []holdfast.Token
	Lost   []holdfast.Token    // Extend, Shorten: the tokens whose holds have ended
	Freed  []holdfast.Released // Force, Expire with Forced: the holds that it ended

	Position uint64             // Queued: the position, even if the same request was queued before. Refused: the position of the same request if it is queued, else 0
	Blockers []holdfast.Blocker // Refused, and Cancel if a request was queued there. Exp is not set, since the table has no clock
	Cycle    []holdfast.Link    // Deadlock

	OverLimit string // Limited: the message, which names the limit

	// Grants are the waiters that were granted after the command, in the order of their positions. The tokens
	// in them belong to the receiver.
	Grants []Grant

	// Events has all changes, in their order: each hold that was created or upgraded (granted), was renewed (extended) or ended
	// (released, expired, forced), and each request that was queued or cancelled. The lease clock follows them. IDs are not set.
	Events []holdfast.Event

	// Past has the holds that the command ended or upgraded, and the requests that it removed from the queue.
	Past []Past

	// WantedLevel is not zero if the command was applied by a rule that this higher level corrects.
	// The leader should then raise the level.
	WantedLevel Level

	LeaderSince int64 // see [Snapshot.LeaderSince]
	ClockStep   int64 // by how much the leader's wall clock was set since its last command, in ms
}

// Grant is a waiter that was granted all its keys.
type Grant struct {
	Position uint64
	UID      string
	Tokens   []holdfast.Token // in the order asked
	Waited   int64            // the time in the queue, in ms
}
