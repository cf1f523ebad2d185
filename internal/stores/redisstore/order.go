package redisstore

import (
	"context"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
)

// Redis runs scripts in order of arrival, but a server does not send them in order. It uses several
// connections, and delays some scripts for batching. Suppose that an owner sends an unlock,
// disconnects, and then locks the same key again. The unlock could reach Redis second, and would
// end the new hold.
//
// To prevent that, a call that can end or shorten holds first acquires a latch (an in-memory lock)
// on them. Later calls by the same owner for the same keys wait for the latch. The call releases
// the latch when Redis has replied or the script's window has closed (callwindow.go). It does not
// release the latch early if the client disconnects.

// Sequence implements [storeapi.Store].
func (s *Store) Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	guard := s.acquireLatch(len(tokens) > 0, func() []latch.Name {
		return append(latch.ForKeys(uid, keys)(), latch.ForTokens(uid, tokens)()...)
	})
	if guard == nil {
		return nil, nil
	}
	return guard.Attach, guard.Release
}

// acquireLatch puts a call in the queue for the latch of the given holds, and returns the call's
// guard. It returns nil if the call does not need the latch.
//
// mayEnd says whether the call can end the holds. If it can, the call always needs the latch. Any
// other call needs the latch only if an earlier call is holding the latch or waiting for it.
func (s *Store) acquireLatch(mayEnd bool, holds latch.NamesFunc) *latch.Guard {
	if !mayEnd && !s.latches.AnyInUse() {
		return nil
	}
	names := holds()
	if !mayEnd && !s.latches.InUse(names...) {
		return nil
	}
	return s.latches.Enqueue(time.Now(), names...)
}

// awaitLatch waits for earlier calls that can end the same holds. It fails if the store has
// stopped. The caller must release the returned guard, which may be nil.
func (s *Store) awaitLatch(ctx context.Context, mayEnd bool, holds latch.NamesFunc) (*latch.Guard, error) {
	if err := s.checkOpen(ctx); err != nil {
		return nil, err
	}
	guard := latch.FromContext(ctx)
	if guard == nil {
		guard = s.acquireLatch(mayEnd, holds)
	}
	if guard == nil {
		return nil, nil
	}
	if mayEnd {
		ctx = context.Background()
	}
	if err := guard.Acquire(ctx, s.options.Timeout); err != nil {
		guard.Release()
		return nil, err
	}
	return guard, nil
}
