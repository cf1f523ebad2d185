package engine

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
)

// holdBatch is the maximum number of holds that one command expires, force-releases, extends or
// checkpoints. Other requests run between batches, so an owner with thousands of holds does not
// stall them. The limit does not apply to holds that a client lists individually.
const holdBatch = 256

// cancelBatch is the maximum number of unclaimed positions that are cancelled concurrently.
const cancelBatch = 256

// RunClock proposes Expire commands for expired holds until ctx is done, and then stops the lease
// clock. While it runs, it also raises the table's feature level on demand; see raiseWantedLevels.
// StartClock must have been called first.
func (e *Engine) RunClock(ctx context.Context, log Log) {
	// RunClock does not wait for this goroutine, which may block on a membership change.
	go e.raiseWantedLevels(ctx, log)
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.clock, e.formerClock = nil, e.clock
		e.dropFormerClockLater()
	}()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-e.wake:
		case <-ctx.Done():
			return
		}
		// Once ctx is done, every command fails and its holds become due again. With enough overdue
		// holds, expireSome would then never return false.
		for ctx.Err() == nil && e.expireSome(ctx, log) {
			runtime.Gosched() // yield to requests that wait for the mutex
		}
		e.mu.Lock()
		e.wakeAt = e.clock.NextDeadline()
		if !e.wakeAt.IsZero() {
			timer.Reset(time.Until(e.wakeAt))
		}
		e.mu.Unlock()
	}
}

// wakeEarlier wakes RunClock if a hold will expire before the time at which RunClock plans to wake
// up (e.wakeAt). The caller must hold mu.
func (e *Engine) wakeEarlier() {
	if next := e.clock.NextDeadline(); !next.IsZero() && (e.wakeAt.IsZero() || next.Before(e.wakeAt)) {
		e.wakeAt = next
		select {
		case e.wake <- struct{}{}:
		default:
		}
	}
}

// expireSome proposes one Expire command for up to holdBatch holds. It reports whether more holds
// may have expired.
func (e *Engine) expireSome(ctx context.Context, log Log) bool {
	var ended []table.OwnedToken
	e.mu.Lock()
	asOf := e.table.Applied()
	e.clock.Expired(holdBatch, func(key, uid string, version uint64) {
		ended = append(ended, table.OwnedToken{UID: uid, Token: holdfast.Token{Key: key, Version: version}})
	})
	e.mu.Unlock()
	if len(ended) > 0 {
		// The error is ignored. If the command fails, the lease clock reports the same holds as
		// expired again a second later.
		log.Propose(ctx, table.Command{Op: table.Expire, Ended: ended, AsOf: asOf})
	}
	return len(ended) == holdBatch
}

// ReservePositions keeps the queued requests in the table after a leader change, so that their
// clients have time to reconnect. A client claims its queue position by retrying its request. A new
// leader must call ReservePositions before it serves its first request.
//
// The returned function waits for the grace period. It then cancels the positions that no client
// has claimed, and revokes any grants made to those positions (rule 9).
func (e *Engine) ReservePositions() (cancelUnclaimed func(ctx context.Context, log Log, gracePeriod time.Duration)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	positions := e.table.Positions()
	e.reservedGrants = []table.Grant{}
	return func(ctx context.Context, log Log, gracePeriod time.Duration) {
		for timing.Sleep(ctx, gracePeriod) {
			if e.tryCancelUnclaimed(ctx, log, positions) {
				return
			}
		}
		e.takeReservedGrants()
	}
}

// tryCancelUnclaimed cleans up after the clients that have not reconnected since a leader change.
// It cancels the given queue positions, except those at which a request is waiting again. It then
// revokes the grants that were made while their clients were disconnected.
//
// It returns false if a command failed. The caller must then call it again.
func (e *Engine) tryCancelUnclaimed(ctx context.Context, log Log, positions []uint64) bool {
	var failed atomic.Bool
	inParallel(positions, func(position uint64) {
		e.mu.Lock()
		_, claimed := e.queue[position]
		cancel := table.Command{Op: table.Cancel, Position: position, AsOf: e.table.Applied()}
		unclaimed := !claimed && e.table.IsQueued(position)
		e.mu.Unlock()
		if unclaimed {
			if _, err := log.Propose(ctx, cancel); err != nil {
				failed.Store(true)
			}
		}
	})
	if failed.Load() {
		return false
	}
	inParallel(e.takeReservedGrants(), func(grant table.Grant) {
		if undo, _, _ := e.undelivered(grant.UID, grant.Tokens); undo != nil {
			if _, err := log.Propose(ctx, *undo); err != nil {
				failed.Store(true)
				e.returnReservedGrant(table.Grant{UID: grant.UID, Tokens: undo.Tokens})
			}
		}
	})
	return !failed.Load()
}

// inParallel calls the function do for each item in the list. Up to cancelBatch calls run
// concurrently, so that the commands that they propose can share one disk write.
func inParallel[T any](list []T, do func(T)) {
	for some := range slices.Chunk(list, cancelBatch) {
		var all sync.WaitGroup
		for _, one := range some {
			all.Go(func() { do(one) })
		}
		all.Wait()
	}
}

// takeReservedGrants returns e.reservedGrants and sets the field to nil, so that wakeWaiters stops
// adding grants to it.
func (e *Engine) takeReservedGrants() []table.Grant {
	e.mu.Lock()
	defer e.mu.Unlock()
	grants := e.reservedGrants
	e.reservedGrants = nil
	return grants
}

// returnReservedGrant puts a grant back into e.reservedGrants after its revocation has failed, so
// that the next call of tryCancelUnclaimed tries again.
func (e *Engine) returnReservedGrant(grant table.Grant) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reservedGrants = append(e.reservedGrants, grant)
	e.deliver(grant.UID, grant.Tokens)
}
