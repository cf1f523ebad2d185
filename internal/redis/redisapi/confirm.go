package redisapi

import (
	"errors"
	"reflect"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Once a reply may have shown a client that it owns a lock, the lock must never be revoked. Of the
// locks that Redis clients acquire, only those from LOCK are revoked at all; see
// [storeapi.Revocable]. Their value identifies the owner. A reply that depends on such a value is
// therefore sent only after the store has confirmed the lock.
//
// Other replies confirm nothing. Otherwise, clients that poll a key would keep it locked for a waiter
// that has given up.

// runAndConfirm runs st in tx, and confirms the locks whose owners the outcome may reveal. It returns
// errChanged if one of those locks may have been revoked.
func (tx *txn) runAndConfirm(st step) (reply, error) {
	database := tx.database
	result, err := st.run(tx)
	if _, isReply := errors.AsType[errorReply](err); err != nil && !isReply {
		return nil, err
	}
	var revocable []*entry
	for _, e := range tx.entries {
		// The commit releases or renews a changed lock, which then needs no confirmation.
		if takenByRedisClient(e.uid) && storeapi.Revocable(e.uid) && (err != nil || e.change() == unchanged) {
			revocable = append(revocable, e)
		}
	}
	if revocable == nil {
		return result, err
	}
	if !st.exec && !tx.hasEffect() {
		// The reply reveals nothing if it would be the same with different owners.
		other := tx.withOtherOwners(database, revocable)
		otherResult, otherErr := st.run(other)
		if !other.hasEffect() && otherErr == err && reflect.DeepEqual(otherResult, result) {
			return result, err
		}
	}
	if err := tx.confirm(revocable); err != nil {
		return nil, err
	}
	return result, err
}

// hasEffect reports whether committing tx would change a key or publish a message.
func (tx *txn) hasEffect() bool { return tx.messages != nil || tx.writes() }

// withOtherOwners returns a new txn that sees the locks as tx has read them, except that the masked
// entries have a value that belongs to no client. It must not be committed.
func (tx *txn) withOtherOwners(database int, masked []*entry) *txn {
	other := &txn{access: tx.access, database: database, attempt: tx.attempt}
	other.snapshot = make(map[string]holdfast.Lock, len(tx.entries))
	for _, e := range tx.entries {
		lock := holdfast.Lock{Key: e.key}
		if e.uid != "" {
			lock.Holders = []holdfast.Holder{{UID: e.uid, Version: e.version, Note: e.note, Exp: e.left, Held: e.age}}
		}
		other.snapshot[e.key] = lock
	}
	for _, e := range masked {
		other.snapshot[e.key].Holders[0].Note = valueOfHTTPLock("")
	}
	return other
}

// confirm keeps the store from revoking the grants that created entries. That includes the grants'
// other keys, because a client that finds its value in one key knows that LOCK has acquired them all.
func (tx *txn) confirm(entries []*entry) error {
	t := storeapi.Transaction{Owner: tx.newUID(), Keep: true, Confirm: true}
	for _, e := range entries {
		t.Changes = append(t.Changes, storeapi.Update{UID: e.uid, Token: holdfast.Token{Key: e.key, Version: e.version}, Note: e.note})
	}
	result, err := tx.server.trusted.Transact(tx.ctx, t)
	switch {
	case err != nil:
		// Even if the outcome of the confirmation is unknown, the command has had no effect.
		return holdfast.Unavailable(err, "the lock cannot be read at the moment")
	case !result.Done:
		return errChanged
	}
	return nil
}
