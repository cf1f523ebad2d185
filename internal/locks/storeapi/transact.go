package storeapi

import (
	"time"

	"holdfast"
)

// Update is the part of a [Transaction] that concerns one key: a precondition and an optional
// change.
//
// If UID is set, that owner must hold Token, and the hold's note must equal Note. Release ends the
// hold, and NewNote and Exp change it. If none of the three is set, the Update is only a
// precondition.
//
// If UID is empty, Token.Key must be free. A positive Exp then creates a hold for the transaction's
// Owner, with NewNote as its note.
type Update struct {
	UID   string         `json:"uid"`
	Token holdfast.Token `json:"token"`
	Note  string         `json:"note"` // the note that the hold must have

	Release bool   `json:"release,omitempty"`
	NewNote string `json:"new_note,omitempty"` // empty keeps the current note

	// Exp is the hold's new remaining TTL, which may be shorter than the current one. Zero leaves
	// the TTL unchanged.
	Exp time.Duration `json:"exp,omitempty"`
}

// CreatesHold reports whether u creates a hold on a free key.
func (u Update) CreatesHold() bool { return u.UID == "" && u.Exp > 0 }

// MaxChanges is the maximum number of keys that one transaction compares or changes. With the
// longest keys and notes, a transaction of this size still fits into one entry of the Raft log.
const MaxChanges = 10_000

// Transaction is an atomic compare-and-swap on several keys. Changes has one [Update] per key.
type Transaction struct {
	Owner   string   `json:"owner"` // owner of the new holds; must have no other holds
	Changes []Update `json:"changes"`

	// Floor raises the version counter, so that all later fencing tokens are greater. The range of
	// tokens is finite, so the caller must check that Floor is plausible.
	Floor uint64 `json:"floor,omitempty"`

	// Keep means that the holds that the transaction creates may remain if the response is lost,
	// instead of being revoked. It is meant for marker holds, whose only purpose is to show other
	// clients that the transaction released its locks.
	//
	// Keep also lets a Raft store retry the transaction's releases in the background if the request
	// fails, for example while there is no leader. The store does so only if every Update either
	// releases or creates a hold.
	Keep bool `json:"keep,omitempty"`
}

// CheckSize rejects a transaction that is too large to be applied in one step. It also rejects a
// transaction that creates more holds than one lock request may, because the new holds must be
// revocable like an ordinary grant if the response is lost.
func (t *Transaction) CheckSize() error {
	if len(t.Changes) > MaxChanges {
		return holdfast.Invalid("a transaction with %d keys; at most %d are allowed", len(t.Changes), MaxChanges)
	}
	created := 0
	for _, u := range t.Changes {
		if u.CreatesHold() {
			created++
		}
	}
	if created > holdfast.MaxKeys {
		return holdfast.Invalid("a transaction that creates %d keys; at most %d are allowed", created, holdfast.MaxKeys)
	}
	return nil
}

// TransactionResult is the result of [Store.Transact]. Done reports whether the changes were
// applied.
type TransactionResult struct {
	Done   bool             `json:"done"`
	Tokens []holdfast.Token `json:"tokens,omitempty"` // the new holds, in the order of Changes

	// Queued lists the keys that the transaction could not lock although they were free, because a
	// queued request is first in line for them. If Queued is not empty, Done is false.
	Queued []string `json:"queued,omitempty"`
}
