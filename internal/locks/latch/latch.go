// Package latch serializes in-flight requests that touch the same resource, such as a hold, in
// arrival order. Requests with no resource in common run concurrently. Latches are local to one
// process and short-lived; they are unrelated to the locks that clients take.
//
// A request calls [Manager.Enqueue] when it arrives, [Guard.Acquire] before it executes, and
// [Guard.Release] when it has finished. Enqueue never blocks, so the goroutine that reads requests
// can fix their order and leave the waiting to other goroutines.
package latch

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
)

// Name is a hash that identifies a resource. A collision only makes unrelated requests wait for
// each other.
type Name uint64

var seed = maphash.MakeSeed()

// NameOf returns the Name of the resource that the given strings identify, such as an owner and a
// key. Names are comparable only within one process.
func NameOf(words ...string) Name {
	var h uint64
	for _, word := range words {
		h = h*31 + maphash.String(seed, word)
	}
	return Name(h)
}

// Manager tracks all guards that have not been released. It is safe for concurrent use, and the
// zero value is ready to use.
//
// Each name has a queue of guards in arrival order. A guard is acquired when it is first in all of
// its queues. All queues use the same order, so guards cannot deadlock.
type Manager struct {
	count atomic.Int64 // number of queued guards, readable without mu

	mu     sync.Mutex
	queues map[Name][]*Guard
}

// Guard is one request's position in the queues of its names.
type Guard struct {
	manager *Manager
	arrived time.Time
	names   []Name
	inline  [1]Name // backing array for names; most requests have one

	// The following fields are guarded by manager.mu.
	ready    chan struct{} // closed on acquisition; nil unless Acquire is waiting
	queued   bool
	acquired bool // if set, no other guard may be inserted ahead of this one
	progress bool // see ReportProgress
}

// Enqueue creates a guard and adds it to the queue of each name, without blocking. In each queue,
// the guard goes behind the guards that arrived earlier, and behind any guard that is already
// acquired. The caller must call Release.
func (m *Manager) Enqueue(arrived time.Time, names ...Name) *Guard {
	g := &Guard{manager: m, arrived: arrived}
	g.names = append(g.inline[:0], names...)
	if len(names) > 1 {
		slices.Sort(g.names)
		g.names = slices.Compact(g.names)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.insert(g)
	return g
}

// InUse reports whether a guard is queued or acquired for any of the given names.
func (m *Manager) InUse(names ...Name) bool {
	if m.count.Load() == 0 {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(names, func(name Name) bool { return len(m.queues[name]) > 0 })
}

// AnyInUse reports whether any guard is queued or acquired. It does not take the mutex, so it is a
// cheap test before computing names.
func (m *Manager) AnyInUse() bool { return m.count.Load() > 0 }

// ErrTimeout is returned by Acquire when earlier requests do not finish in time.
var ErrTimeout error = &holdfast.Error{
	Code: holdfast.CodeUnavailable, Message: "an earlier request for the same lock is still in flight", RetryAfter: time.Second,
}

// Acquire blocks until g is at the front of all of its queues. If ctx is done before then, Acquire
// returns the cause of ctx. If the timeout passes, it returns [ErrTimeout]. In both cases g stays
// queued until Release.
//
// Acquire may be called again after Release. It then begins by putting g back in the queues, with
// its original arrival time.
func (g *Guard) Acquire(ctx context.Context, timeout time.Duration) error {
	m := g.manager
	m.mu.Lock()
	if !g.queued {
		m.insert(g)
	}
	g.acquired = g.acquired || m.isFirst(g)
	if g.acquired {
		m.mu.Unlock()
		return nil
	}
	ready := make(chan struct{})
	g.ready = ready
	m.mu.Unlock()
	err := ErrTimeout
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-time.After(timeout):
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if g.acquired { // g was acquired just as the wait ended
		return nil
	}
	g.ready = nil
	return err
}

// IsFirst reports whether Acquire would return without waiting. g must not have been released.
func (g *Guard) IsFirst() bool {
	g.manager.mu.Lock()
	defer g.manager.mu.Unlock()
	return g.manager.isFirst(g)
}

// ReportProgress tells the guards in the queues of g that its request is doing work that is worth
// waiting for.
func (g *Guard) ReportProgress() {
	g.manager.mu.Lock()
	defer g.manager.mu.Unlock()
	for _, name := range g.names {
		for _, other := range g.manager.queues[name] {
			other.progress = true
		}
	}
}

// TakeProgress reports whether a guard in the queues of g has reported progress since the last call.
func (g *Guard) TakeProgress() bool {
	g.manager.mu.Lock()
	defer g.manager.mu.Unlock()
	progress := g.progress
	g.progress = false
	return progress
}

// HasSuccessor reports whether another guard is queued behind g. g may be nil.
func (g *Guard) HasSuccessor() bool {
	if g == nil {
		return false
	}
	m := g.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	return g.queued && slices.ContainsFunc(g.names, func(name Name) bool {
		queue := m.queues[name]
		return queue[len(queue)-1] != g
	})
}

// Requeue prepares g for a retry of its request. The guard is no longer acquired, but stays in its
// queues at the place that its arrival time determines. While g was acquired, guards with an
// earlier arrival time may have had to queue behind it. Those guards now go first.
func (g *Guard) Requeue() {
	m := g.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	if !g.queued {
		m.insert(g)
		return
	}
	next := m.remove(g)
	m.insert(g)
	for _, other := range next {
		m.wakeIfFirst(other)
	}
}

// Release removes g from its queues and wakes the guards that were waiting for it. It may be called
// more than once, and g may be nil.
func (g *Guard) Release() {
	if g == nil {
		return
	}
	m := g.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	if !g.queued {
		return
	}
	for _, other := range m.remove(g) {
		m.wakeIfFirst(other)
	}
}

func (m *Manager) insert(g *Guard) {
	if m.queues == nil {
		m.queues = map[Name][]*Guard{}
	}
	for _, name := range g.names {
		queue := m.queues[name]
		i := len(queue)
		for i > 0 && !queue[i-1].acquired && queue[i-1].arrived.After(g.arrived) {
			i--
		}
		m.queues[name] = slices.Insert(queue, i, g)
	}
	g.queued = true
	m.count.Add(1)
}

// remove removes g from its queues and returns the guards that moved to the front of a queue.
func (m *Manager) remove(g *Guard) (next []*Guard) {
	for _, name := range g.names {
		queue := m.queues[name]
		i := slices.Index(queue, g)
		queue = slices.Delete(queue, i, i+1)
		if len(queue) == 0 {
			delete(m.queues, name)
			continue
		}
		m.queues[name] = queue
		if i == 0 {
			next = append(next, queue[0])
		}
	}
	g.queued, g.acquired, g.ready = false, false, nil
	m.count.Add(-1)
	return next
}

// wakeIfFirst wakes g if it is waiting in Acquire and is first in all of its queues.
func (m *Manager) wakeIfFirst(g *Guard) {
	if g.ready != nil && m.isFirst(g) {
		close(g.ready)
		g.ready, g.acquired = nil, true
	}
}

func (m *Manager) isFirst(g *Guard) bool {
	return !slices.ContainsFunc(g.names, func(name Name) bool { return m.queues[name][0] != g })
}
