// Package turns serializes requests about the same thing, such as a hold, in the order of their arrival. Requests that have
// nothing in common do not wait for each other.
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

// Name is a hash that identifies what a request is about, such as a hold. If two things have the same Name by chance, their
// requests wait for each other needlessly.
type Name uint64

var seed = maphash.MakeSeed()

// Of returns the Name of the thing that these words identify, such as an owner and a key.
func NameOf(words ...string) Name {
	var h uint64
	for _, word := range words {
		h = h*31 + maphash.String(seed, word)
	}
	return Name(h)
}

// Turns contains the turns that have not ended. The zero value is ready for use.
//
// The turns of each name form a queue, in the order of their arrival. A turn begins when it is the first in all of its
// queues. All queues have the same order, so turns cannot deadlock.
type Manager struct {
	count atomic.Int64 // of the queued turns

	mu     sync.Mutex
	queues map[Name][]*Guard
}

// Turn is the position of one request in the queues of its names.
type Guard struct {
	manager *Manager
	arrived time.Time
	names   []Name
	inline  [1]Name // for names: most requests have one

	// Guarded by of.mu.
	ready    chan struct{} // closed when the turn begins; nil unless Begin waits
	queued   bool
	acquired bool // no other turn is inserted before this one
}

// Take returns the turn of a request that arrived at the given time. It comes after the turns of earlier requests, and after
// turns that have begun. The caller must call End.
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

func (m *Manager) InUse(names ...Name) bool {
	if m.count.Load() == 0 {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(names, func(name Name) bool { return len(m.queues[name]) > 0 })
}

func (m *Manager) AnyInUse() bool { return m.count.Load() > 0 }

// ErrTimeout is returned by Begin when earlier requests have taken too long.
var ErrTimeout error = &holdfast.Error{
	Code: holdfast.CodeUnavailable, Message: "an earlier request for the same lock has no answer yet", RetryAfter: time.Second,
}

// Begin waits until the turn begins, ctx ends, or the timeout has passed.
func (g *Guard) Acquire(ctx context.Context, timeout time.Duration) error {
	m := g.manager
	m.mu.Lock()
	if !g.queued {
		m.insert(g)
	}
	if g.acquired = g.acquired || m.isFirst(g); g.acquired {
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
	if g.acquired { // at the same moment
		return nil
	}
	g.ready = nil
	return err
}

// IsFirst reports whether a turn that has not ended could begin without waiting.
func (g *Guard) IsFirst() bool {
	g.manager.mu.Lock()
	defer g.manager.mu.Unlock()
	return g.manager.isFirst(g)
}

// IsFollowed reports whether another turn is queued behind this one. turn may be nil.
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

// Retreat undoes Begin, for a request that has to be repeated: turns of earlier requests may now come before it.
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

// End lets the next turns begin. It may be called more than once, and turn may be nil.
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

// remove removes a turn from its queues, and returns the turns that have become the first of a queue.
func (m *Manager) remove(g *Guard) (next []*Guard) {
	for _, name := range g.names {
		queue := m.queues[name]
		i := slices.Index(queue, g)
		if queue = slices.Delete(queue, i, i+1); len(queue) == 0 {
			delete(m.queues, name)
			continue
		}
		if m.queues[name] = queue; i == 0 {
			next = append(next, queue[0])
		}
	}
	g.queued, g.acquired, g.ready = false, false, nil
	m.count.Add(-1)
	return next
}

// beginIfFirst lets a turn begin if it waits in Begin, and is the first in all of its queues.
func (m *Manager) wakeIfFirst(g *Guard) {
	if g.ready != nil && m.isFirst(g) {
		close(g.ready)
		g.ready, g.acquired = nil, true
	}
}

func (m *Manager) isFirst(g *Guard) bool {
	return !slices.ContainsFunc(g.names, func(name Name) bool { return m.queues[name][0] != g })
}
