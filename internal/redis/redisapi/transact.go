package redisapi

import (
	"context"
	"slices"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// transact applies the changes of tx in one atomic call of the service. The call succeeds only if
// the locks that tx has read are still unchanged. The entries are passed in three groups:
//
//   - toCompare: keys that tx has only read
//   - toAcquire: free keys to lock
//   - toChange: held locks to renew or release
func (tx *txn) transact(toCompare, toAcquire, toChange []*entry) error {
	ctx := tx.lockCtx
	if !slices.ContainsFunc(toAcquire, (*entry).isLock) && slices.ContainsFunc(toChange, (*entry).isLock) && !slices.ContainsFunc(toChange, (*entry).hasNewOwner) {
		// The txn changes a held lock and acquires no new one. Any keys that it creates are only
		// counters or markers (see isLock). Commit it even if the client has disconnected. The
		// client may retry its script, and will then look for those keys to learn whether the first
		// attempt succeeded.
		ctx = tx.ctx
	}
	t := storeapi.Transaction{Owner: tx.newUID(), Keep: ctx == tx.ctx}
	if tx.floorKey != "" {
		t.Floor = tx.token
	}
	for _, e := range toCompare {
		// Skip a key that is only reserved for a queued request, because it has no holder to
		// compare.
		if !e.held || e.uid != "" {
			t.Changes = append(t.Changes, storeapi.Update{UID: e.uid, Token: holdfast.Token{Key: e.key, Version: e.version}, Note: e.note})
		}
	}
	for _, e := range toAcquire {
		t.Changes = append(t.Changes, storeapi.Update{Token: holdfast.Token{Key: e.key}, NewNote: e.newNote(), Exp: e.exp})
	}
	t.Changes = append(t.Changes, lists.Map(toChange, (*entry).update)...)
	if err := t.CheckSize(); err != nil {
		return err
	}
	done, err := tx.server.service.Transact(tx.withRetryPolicy(ctx), t)
	if err == nil && !done.Done {
		tx.markRejected(true, done.Queued...)
		return errChanged
	}
	return err
}

// isLock reports whether e is used as a lock, as opposed to a counter or a marker. A marker is a
// key that is created without NX. For example, some scripts release a lock and then create a marker
// under another key, to record the release or to wake a waiting client.
func (e *entry) isLock() bool { return !e.counted && (e.held || e.claimed) }

// hasNewOwner reports whether the txn appears to add an owner to e. Lock libraries list the owners
// of a lock in a structure, so any growth of an existing structure counts as a new owner.
func (e *entry) hasNewOwner() bool {
	return e.exists && e.held && !e.counted && valueType(e.value) != plainText && len(e.value) > len(e.before)
}

// changeHeld releases, renews or replaces the values of the held locks in entries. It returns
// errChanged if the owner, version or value of any of them has changed. No other keys are compared.
func (tx *txn) changeHeld(entries []*entry) error {
	ctx := tx.ctx
	if slices.ContainsFunc(entries, (*entry).hasNewOwner) {
		ctx = tx.lockCtx
	}
	// The transaction acquires nothing, but its Owner is part of the logged command.
	done, err := tx.server.service.Transact(tx.withRetryPolicy(ctx), storeapi.Transaction{Owner: tx.newUID(), Changes: lists.Map(entries, (*entry).update), Keep: ctx == tx.ctx})
	if err == nil && !done.Done {
		return errChanged
	}
	return err
}

// withRetryPolicy returns the context with which tx commits.
//
// After a leader change, the store infers from the state of a key whether a lost attempt has created
// or deleted it. That works for locks, which their owners delete. But a list is deleted by any client
// that pops its last element, so a retry could push an element twice or hand it to two clients.
func (tx *txn) withRetryPolicy(ctx context.Context) context.Context {
	policy := storeapi.RetryKeepsNote
	for _, e := range tx.entries {
		if !e.changesValue() {
			continue
		}
		if valueType(e.before) != listType && valueType(e.value) != listType {
			return storeapi.WithRetryPolicy(ctx, storeapi.RetryKeepsNote)
		}
		policy = storeapi.NoRetry
	}
	return storeapi.WithRetryPolicy(ctx, policy)
}

// changesValue reports whether the txn creates or deletes the key of e, or replaces its value.
func (e *entry) changesValue() bool { return e.exists != e.held || e.value != e.before }
