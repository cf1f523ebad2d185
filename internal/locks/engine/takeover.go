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

// StartClock starts the lease clock in this process and gives every hold its full TTL, or the
// remaining time in its checkpoint. The caller must then call RunClock. Locks can be granted
// immediately, because existing holds are added to the clock in the background.
func (e *Engine) StartClock() {
	e.feed.Reset()
	e.mu.Lock()
	defer e.mu.Unlock()
	inherit := e.startClock()
	go inherit()
}

// startClock replaces the lease clock with a new, empty clock. The caller must hold mu.
//
// It returns a function that adds the existing holds to the new clock. The caller must run that
// function after releasing mu. Until a hold has been added, it might not expire on time.
func (e *Engine) startClock() (inherit func()) {
	version := e.table.Version()
	e.inherited.version, e.inherited.position = version, e.table.LastPosition()
	clock := lease.NewLeader(func(key, uid string) *holdfast.Hold {
		return e.table.InheritedHold(uid, key, version)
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
	s.EachInherited(func(h *holdfast.Hold, exp time.Duration) { holds = append(holds, timed{exp, h}) })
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
		// Pause so that requests can take the mutex, but not beyond the earliest deadline in this
		// batch. Holds in later batches may be due soon after that deadline, and they cannot expire
		// until they have been added.
		time.Sleep(min(took, time.Until(start.Add(part[0].exp))))
	}
	e.withClock(clock, clock.AllInherited)
}

// withClock checks that the given clock is still the running lease clock. If so, it calls the
// function do with mu held and returns true.
func (e *Engine) withClock(clock *lease.Clock, do func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != clock {
		return false
	}
	do()
	return true
}
