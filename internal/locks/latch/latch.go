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
	of      *Manager
	arrived time.Time
	names   []Name
	room    [1]Name // for names: most requests have one

	// Guarded by of.mu.
	begins chan struct{} // closed when the turn begins; nil unless Begin waits
	queued bool
	begun  bool // no other turn is inserted before this one
}

// Take returns the turn of a request that arrived at the given time. It comes after the turns of earlier requests, and after
// turns that have begun. The caller must call End.
func (t *Manager) Enqueue(arrived time.Time, names ...Name) *Guard {
	turn := &Guard{of: t, arrived: arrived}
	turn.names = append(turn.room[:0], names...)
	if len(names) > 1 {
		slices.Sort(turn.names)
		turn.names = slices.Compact(turn.names)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.insert(turn)
	return turn
}

func (t *Manager) InUse(names ...Name) bool {
	if t.count.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(names, func(name Name) bool { return len(t.queues[name]) > 0 })
}

func (t *Manager) AnyInUse() bool { return t.count.Load() > 0 }

// ErrTimeout is returned by Begin when earlier requests have taken too long.
var ErrTimeout error = &holdfast.Error{
	Code: holdfast.CodeUnavailable, Message: "an earlier request for the same lock has no answer yet", RetryAfter: time.Second,
}

// Begin waits until the turn begins, ctx ends, or the timeout has passed.
func (turn *Guard) Acquire(ctx context.Context, timeout time.Duration) error {
	t := turn.of
	t.mu.Lock()
	if !turn.queued {
		t.insert(turn)
	}
	if turn.begun = turn.begun || t.isFirst(turn); turn.begun {
		t.mu.Unlock()
		return nil
	}
	begins := make(chan struct{})
	turn.begins = begins
	t.mu.Unlock()
	err := ErrTimeout
	select {
	case <-begins:
		return nil
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-time.After(timeout):
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if turn.begun { // at the same moment
		return nil
	}
	turn.begins = nil
	return err
}

// IsFirst reports whether a turn that has not ended could begin without waiting.
func (turn *Guard) IsFirst() bool {
	turn.of.mu.Lock()
	defer turn.of.mu.Unlock()
	return turn.of.isFirst(turn)
}

// IsFollowed reports whether another turn is queued behind this one. turn may be nil.
func (turn *Guard) HasSuccessor() bool {
	if turn == nil {
		return false
	}
	t := turn.of
	t.mu.Lock()
	defer t.mu.Unlock()
	return turn.queued && slices.ContainsFunc(turn.names, func(name Name) bool {
		queue := t.queues[name]
		return queue[len(queue)-1] != turn
	})
}

// Retreat undoes Begin, for a request that has to be repeated: turns of earlier requests may now come before it.
func (turn *Guard) Requeue() {
	t := turn.of
	t.mu.Lock()
	defer t.mu.Unlock()
	if !turn.queued {
		t.insert(turn)
		return
	}
	next := t.remove(turn)
	t.insert(turn)
	for _, other := range next {
		t.beginIfFirst(other)
	}
}

// End lets the next turns begin. It may be called more than once, and turn may be nil.
func (turn *Guard) Release() {
	if turn == nil {
		return
	}
	t := turn.of
	t.mu.Lock()
	defer t.mu.Unlock()
	if !turn.queued {
		return
	}
	for _, other := range t.remove(turn) {
		t.beginIfFirst(other)
	}
}

func (t *Manager) insert(turn *Guard) {
	if t.queues == nil {
		t.queues = map[Name][]*Guard{}
	}
	for _, name := range turn.names {
		queue := t.queues[name]
		i := len(queue)
		for i > 0 && !queue[i-1].begun && queue[i-1].arrived.After(turn.arrived) {
			i--
		}
		t.queues[name] = slices.Insert(queue, i, turn)
	}
	turn.queued = true
	t.count.Add(1)
}

// remove removes a turn from its queues, and returns the turns that have become the first of a queue.
func (t *Manager) remove(turn *Guard) (next []*Guard) {
	for _, name := range turn.names {
		queue := t.queues[name]
		i := slices.Index(queue, turn)
		if queue = slices.Delete(queue, i, i+1); len(queue) == 0 {
			delete(t.queues, name)
			continue
		}
		if t.queues[name] = queue; i == 0 {
			next = append(next, queue[0])
		}
	}
	turn.queued, turn.begun, turn.begins = false, false, nil
	t.count.Add(-1)
	return next
}

// beginIfFirst lets a turn begin if it waits in Begin, and is the first in all of its queues.
func (t *Manager) beginIfFirst(turn *Guard) {
	if turn.begins != nil && t.isFirst(turn) {
		close(turn.begins)
		turn.begins, turn.begun = nil, true
	}
}

func (t *Manager) isFirst(turn *Guard) bool {
	return !slices.ContainsFunc(turn.names, func(name Name) bool { return t.queues[name][0] != turn })
}
