package engine

import (
	"cmp"
	"runtime"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/lease"
	"holdfast/internal/locks/table"
)

// StartClock starts the lease clock in this process and gives every hold its full TTL. The caller
// must then call RunClock. Locks can be granted immediately, because existing holds are added to
// the clock in the background.
func (e *Engine) StartClock() {
	e.feed.Reset()
	e.mu.Lock()
	defer e.mu.Unlock()
	inherit := e.startClock()
	go inherit()
}

// startClock replaces the lease clock with a new, empty clock. The caller must hold mu.
//
// The caller must then run inherit without holding mu. inherit adds the existing holds to the new
// clock. A hold that has not been added yet might not expire on time.
func (e *Engine) startClock() (inherit func()) {
	version := e.table.Version()
	e.inherited.version, e.inherited.position = version, e.table.LastPosition()
	clock := lease.NewLeader(func(key, uid string) *holdfast.Hold {
		return e.table.HoldAtVersion(uid, key, version)
	})
	clock.OnEnd = func(held time.Duration) { e.counts.Held.Add(int64(held)) }
	e.clock, e.formerClock, e.wakeAt = clock, nil, time.Time{}
	s := e.table.Snapshot()
	return func() { e.inheritHolds(clock, s) }
}

// inheritBatch is the number of holds that are added to a new clock per acquisition of mu. A batch
// takes a few tenths of a millisecond.
const inheritBatch = 512

// inheritHolds adds every hold in the snapshot s to clock, shortest TTL first. It works in batches,
// and sleeps after each batch for as long as the batch took. Requests can thus use the mutex for
// half of the time. inheritHolds returns early if the clock is stopped or replaced.
func (e *Engine) inheritHolds(clock *lease.Clock, s *table.Snapshot) {
	type timed struct {
		exp  time.Duration
		hold *holdfast.Hold
	}
	start := time.Now()
	holds := make([]timed, 0, s.Holds())
	s.EachHold(func(h *holdfast.Hold) { holds = append(holds, timed{h.Exp, h}) })
	slices.SortFunc(holds, func(a, b timed) int { return cmp.Compare(a.exp, b.exp) })
	for part := range slices.Chunk(holds, inheritBatch) {
		var took time.Duration
		if !e.withClock(clock, func() {
			began := time.Now()
			for _, one := range part {
				clock.Inherit(one.hold)
			}
			e.wakeEarlier()
			took = time.Since(began)
		}) {
			return
		}
		runtime.Gosched()
		// Pause so that requests can take the mutex. End the pause at this batch's earliest
		// deadline, however. Holds in later batches may be due soon after that deadline, and they
		// cannot expire until they have been added.
		time.Sleep(min(took, time.Until(start.Add(part[0].exp))))
	}
	e.withClock(clock, clock.AllInherited)
}

// withClock calls do with mu held if clock is still the running lease clock, and reports whether it
// did.
func (e *Engine) withClock(clock *lease.Clock, do func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != clock {
		return false
	}
	do()
	return true
}
