package redisapi

import (
	"slices"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// transact makes all changes of a script or a transaction in one step of the service, if everything that was read is still the same.
func (v *view) transact(read, free, held []*entry) error {
	ctx := v.lockCtx
	if !slices.ContainsFunc(free, (*entry).isLock) && slices.ContainsFunc(held, (*entry).isLock) && !slices.ContainsFunc(held, (*entry).hasNewOwner) {
		ctx = v.ctx // the free keys become marks, which stay even if the client has gone: it may ask again
	}
	t := storeapi.Transaction{Owner: v.newUID(), Keep: ctx == v.ctx}
	if v.beyond != "" {
		t.Floor = v.token
	}
	for _, e := range read {
		if !e.held || e.uid != "" { // otherwise it is promised to a request in the queue
			t.Changes = append(t.Changes, storeapi.Update{UID: e.uid, Token: holdfast.Token{Key: e.key, Version: e.version}, Note: e.note})
		}
	}
	for _, e := range free {
		t.Changes = append(t.Changes, storeapi.Update{Token: holdfast.Token{Key: e.key}, NewNote: e.newNote(), Exp: e.exp})
	}
	t.Changes = append(t.Changes, lists.Map(held, (*entry).update)...)
	if err := t.CheckSize(); err != nil {
		return err
	}
	done, err := v.server.service.Transact(ctx, t)
	if err == nil && !done.Done {
		v.refuse(true, done.Queued...)
		return errChanged
	}
	if err == nil && ctx == v.lockCtx {
		v.granted = holdfast.UnlockRequest{UID: t.Owner, Tokens: done.Tokens}
	}
	return err
}

// isLock reports whether a change is about a lock. A counter is none, and neither is a key that is taken without NX: some scripts end a
// lock and leave a mark for others under another key, such as a record of the release, or a list that wakes a client which waits.
func (e *entry) isLock() bool { return !e.counted && (e.held || e.claimed) }

// hasNewOwner reports whether a hash or a sorted set has got another member.
func (e *entry) hasNewOwner() bool {
	return e.exists && e.held && !e.counted && typeOfText(e.value) != plainText && len(e.value) > len(e.before)
}

// changeHeld releases or extends locks, or replaces their values, unless an owner, a version or a value has changed. It compares no other
// keys.
func (v *view) changeHeld(entries []*entry) error {
	ctx := v.ctx
	if slices.ContainsFunc(entries, (*entry).hasNewOwner) {
		ctx = v.lockCtx
	}
	// The owner gets no hold. But leaders of 6b439c89 refuse a transaction without one.
	done, err := v.server.service.Transact(ctx, storeapi.Transaction{Owner: v.newUID(), Changes: lists.Map(entries, (*entry).update), Keep: true})
	if err == nil && !done.Done {
		return errChanged
	}
	return err
}
