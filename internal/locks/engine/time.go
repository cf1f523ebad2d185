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

// batch is the maximum number of holds that one command expires or extends, unless the client has named them one
// by one. Other requests are carried out between two batches, so an owner with thousands of holds does not delay
// them.
const holdBatch = 256

// cancelBatch is the maximum number of unclaimed positions that are cancelled at the same time.
const cancelBatch = 256

// RunClock proposes the end of expired holds until ctx ends, and then stops the lease clock. For
// that time it also raises the level of the table when a command wants a higher one.
func (e *Engine) RunClock(ctx context.Context, log Log) {
	go e.raiseWantedLevels(ctx, log) // not awaited: it may wait for a change of the cluster's members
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
		for e.expireSome(ctx, log) {
			runtime.Gosched() // let requests that wait for the mutex go first
		}
		e.mu.Lock()
		if e.wakeAt = e.clock.NextDeadline(); !e.wakeAt.IsZero() {
			timer.Reset(time.Until(e.wakeAt))
		}
		e.mu.Unlock()
	}
}

// wakeEarlier wakes RunClock if the next deadline is before wakeAt.
func (e *Engine) wakeEarlier() {
	if next := e.clock.NextDeadline(); !next.IsZero() && (e.wakeAt.IsZero() || next.Before(e.wakeAt)) {
		e.wakeAt = next
		select {
		case e.wake <- struct{}{}:
		default:
		}
	}
}

// expireSome proposes the end of up to batch expired holds, and reports whether there may be more.
func (e *Engine) expireSome(ctx context.Context, log Log) bool {
	var ended []table.OwnedToken
	e.mu.Lock()
	asOf := e.table.Applied()
	e.clock.Expired(holdBatch, func(key, uid string, version uint64) {
		ended = append(ended, table.OwnedToken{UID: uid, Token: holdfast.Token{Key: key, Version: version}})
	})
	e.mu.Unlock()
	if len(ended) > 0 {
		// If this fails, the clock yields the holds again a second later.
		log.Propose(ctx, table.Command{Op: table.Expire, Ended: ended, AsOf: asOf})
	}
	return len(ended) == holdBatch
}

// ReservePositions reserves all queue positions of the table when this process becomes the leader, since
// their clients waited at another server: a client that sends its request again finds its position. Call it
// before the first request.
//
// The returned function waits for the grace period, cancels the positions that no client has claimed, and revokes
// their grants (rule 9).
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

// tryCancelUnclaimed cancels the positions at which no request waits, and revokes their grants. It returns false if
// a command has failed. Then it must be called again.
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

// inParallel calls do for all items, up to cancelBatch at a time, so that their commands can share one write
// to the disk.
func inParallel[T any](list []T, do func(T)) {
	for some := range slices.Chunk(list, cancelBatch) {
		var all sync.WaitGroup
		for _, one := range some {
			all.Go(func() { do(one) })
		}
		all.Wait()
	}
}

// takeReservedGrants returns the grants to reserved positions, and stops collecting them.
func (e *Engine) takeReservedGrants() []table.Grant {
	e.mu.Lock()
	defer e.mu.Unlock()
	grants := e.reservedGrants
	e.reservedGrants = nil
	return grants
}

// returnReservedGrant puts back a grant that could not be revoked.
func (e *Engine) returnReservedGrant(grant table.Grant) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reservedGrants = append(e.reservedGrants, grant)
	e.deliver(grant.UID, grant.Tokens)
}
