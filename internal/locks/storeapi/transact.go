package storeapi

import (
	"time"

	"holdfast"
)

type Update struct {
	UID   string         `json:"uid"`
	Token holdfast.Token `json:"token"`
	Note  string         `json:"note"` // the note that the caller has read

	Release bool   `json:"release,omitempty"`
	NewNote string `json:"new_note,omitempty"` // empty if Note stays

	// Exp is the new time left until the hold expires, which may be shorter than before. Zero does not change it.
	Exp time.Duration `json:"exp,omitempty"`
}

// Takes reports whether u creates a hold on a free key.
func (u Update) CreatesHold() bool { return u.UID == "" && u.Exp > 0 }

// MaxChanges is the maximum number of keys that one transaction compares or changes. With the
// longest keys and notes, a transaction of this size still fits into one entry of the Raft log.
const MaxChanges = 10_000

// Transaction has the changes that are to be made together, one for each key. An [Update] without
// an owner is about a free key: it becomes a hold of Owner with the note NewNote if Exp is set, and
// is only compared otherwise. An Update with an owner but without a change is only compared, too.
type Transaction struct {
	Owner   string   `json:"owner"` // of the new holds; it must have no others
	Changes []Update `json:"changes"`

	// Floor raises the version counter, so that all later versions are greater. Versions end, so the caller must make sure that it is
	// credible.
	Floor uint64 `json:"floor,omitempty"`

	// Keep lets the new holds stay if the response is lost: they only tell others of the releases.
	// The releases are then applied even if there is no leader for a while, unless the transaction
	// also compares a key or changes a hold that it does not release.
	Keep bool `json:"keep,omitempty"`
}

// CheckSize rejects a transaction that is too large to be applied in one step. New holds have the
// limit of a lock request, because they are revoked like one if the response is lost.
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

type TransactionResult struct {
	Done   bool             `json:"done"`
	Tokens []holdfast.Token `json:"tokens,omitempty"` // of the new holds, in the order of the changes

	// Queued has keys that were free, but are promised to requests in the queue. The transaction was not done then.
	Queued []string `json:"queued,omitempty"`
}
