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

// StartClock starts the lease clock in this process, with the full time to live for every hold. The caller must
// then call RunClock. Locks can be granted at once: the clock learns of the existing holds in the background.
func (e *Engine) StartClock() {
	e.feed.Reset()
	e.mu.Lock()
	defer e.mu.Unlock()
	inherit := e.startClock()
	go inherit()
}

// startClock replaces the lease clock. The caller must hold the mutex, and then call inherit without it: some holds do not
// expire before inherit returns.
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

// inheritPart is the number of holds that get their leases under one lock of the mutex. That takes a few tenths of a
// millisecond.
const inheritBatch = 512

// inheritHolds adds a lease for each hold of a snapshot to the clock, the shortest time to live first. After each part it
// pauses for the time that the part took, so that requests get half of the time. It ends early if the clock is stopped.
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
		time.Sleep(min(took, time.Until(start.Add(part[0].exp)))) // no pause if the holds of this part already expire
	}
	e.withClock(clock, clock.AllInherited)
}

// withClock calls do under the mutex if clock is still the lease clock, and reports whether it is.
func (e *Engine) withClock(clock *lease.Clock, do func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.clock != clock {
		return false
	}
	do()
	return true
}
