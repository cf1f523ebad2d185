package redisapi

import "slices"

// Clients that time out on a busy key reconnect and send new commands. If their abandoned commands
// all waited for their turn, the queue would grow until the server ran out of connections. If those
// commands all committed out of turn, they would conflict with each other and with connected writers.
//
// After latchTimeout, an abandoned command therefore runs out of turn, but only to find out what it
// would do. It finishes if it changes nothing. Otherwise, it resumes waiting or is dropped.

// maxAbandoned is the number of resumed commands at which a server resumes only releases.
const maxAbandoned = 64

// resumeOrDrop handles an abandoned command that has run out of turn in tx, and needs to commit. It
// either waits for the command's turn and returns errAgain, or returns errDisconnected.
func (tx *txn) resumeOrDrop(t *ticket) error {
	changesHeld := slices.ContainsFunc(tx.entries, func(e *entry) bool { return e.held && e.change() != unchanged })
	switch {
	case slices.ContainsFunc(tx.entries, (*entry).losesOwner):
		// Releases are limited by what the keys hold.
	case !changesHeld, slices.ContainsFunc(tx.entries, (*entry).hasNewOwner):
		return errDisconnected // a disconnected client acquires nothing
	case tx.messages != nil:
		// A semaphore that counts its free permits releases one by counting up. Only the message to
		// its waiters distinguishes that from an ordinary counter.
	case t.order.abandoned.Load() >= maxAbandoned:
		return errDisconnected
	}
	t.outOfTurn, t.resumed = false, true
	t.order.abandoned.Add(1)
	t.await(tx.ctx)
	t.count()
	return errAgain
}

// losesOwner reports whether the txn appears to release e, or one share of it. That is the case if it
// deletes the key, shortens its TTL, shrinks a structure, or counts down toward zero.
func (e *entry) losesOwner() bool {
	switch {
	case !e.held:
		return false
	case !e.exists, 0 < e.exp && e.exp < e.left:
		return true
	case valueType(e.value) != plainText:
		// A structure of the same length sorts lower if a count in it has decreased.
		return len(e.value) < len(e.before) || len(e.value) == len(e.before) && e.value < e.before
	}
	return e.counted && 0 <= counterValue(e.value) && counterValue(e.value) < counterValue(e.before)
}
