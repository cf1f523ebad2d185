// Package feed delivers events from a store to any number of watchers without ever blocking the
// store. It retains the last [Capacity] events, so that a watcher can resume after a disconnect. A
// watcher that falls further behind receives a gap event.
//
// Idle watchers are grouped by filter, and an event wakes only the groups that it matches, so the
// cost of publishing does not grow with the number of watchers. When wake-ups become too frequent,
// watchers pause between reads and receive events in batches.
//
// After the last watcher leaves, the feed retains the next Capacity events in case that watcher
// resumes. After that it stops storing events and only advances the ID.
package feed

import (
	"cmp"
	"context"
	"iter"
	"sync"
	"time"

	"holdfast"
)

// Capacity is the number of events that a feed retains for slow or resuming watchers.
const Capacity = 1 << 14

// segmentSize is the number of events in a segment. Capacity is a multiple of it.
const segmentSize = 256

// Feed is a sequence of events with increasing IDs. It is safe for concurrent use.
type Feed struct {
	mu sync.Mutex

	// segments holds the newest events. It retains at least Capacity events, once that many have
	// been published. Every segment but the last is full. Published events are immutable, so
	// watchers read them without holding mu.
	segments [][]holdfast.Event
	first    uint64 // ID of the first event in segments; meaningless while there are none
	next     uint64 // ID of the next event

	watchers  int
	retention int // number of further events to retain while there are no watchers

	waiting groups // watchers that have read all events
	pacer   pacer  // limits the rate of wake-ups

	interrupted bool // see Interrupt

	// reset signals the existing watchers to stop. [Feed.Reset] closes it, and creates a new
	// channel for later watchers.
	reset chan struct{}

	closed    chan struct{}
	closeOnce sync.Once
}

// New returns an empty feed. Its IDs start at the wall clock in microseconds, so that they increase
// across restarts.
func New() *Feed {
	return &Feed{next: uint64(time.Now().UnixMicro()), reset: make(chan struct{}), closed: make(chan struct{})}
}

// Publish copies events into the feed, giving each an ID and the current time. It does not wait for
// watchers.
func (f *Feed) Publish(events []holdfast.Event) { f.PublishAt(time.Now(), events) }

// PublishAt is like Publish, but stamps the events with the given time.
func (f *Feed) PublishAt(now time.Time, events []holdfast.Event) {
	if len(events) == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watchers == 0 {
		if f.retention <= 0 {
			f.segments = nil
			f.next += uint64(len(events))
			return
		}
		f.retention -= len(events)
	}
	now = now.Round(0) // strip the monotonic reading, which is meaningless to other processes
	for i := range events {
		f.add(&events[i], now)
	}
}

func (f *Feed) add(e *holdfast.Event, now time.Time) {
	if len(f.segments) == 0 {
		f.first = f.next
	}
	if (f.next-f.first)%segmentSize == 0 {
		f.addSegment()
	}
	last := &f.segments[len(f.segments)-1]
	*last = append(*last, *e)
	added := &(*last)[len(*last)-1]
	added.ID, added.Time = f.next, now
	f.waiting.wake(e, f.next)
	f.next++
}

// addSegment starts a new segment. It also drops the oldest segment, provided that the other
// segments still hold Capacity events.
func (f *Feed) addSegment() {
	if len(f.segments) > Capacity/segmentSize {
		f.segments[0] = nil
		f.segments = f.segments[1:]
		f.first += segmentSize
	}
	f.segments = append(f.segments, make([]holdfast.Event, 0, segmentSize))
	f.pacer.segmentAdded()
}

// kept returns the number of events that a watcher can miss and still resume without a gap.
func (f *Feed) kept() uint64 {
	if len(f.segments) == 0 {
		return 0
	}
	return min(f.next-f.first, Capacity)
}

// Reset drops all events and terminates all watchers with CodeUnavailable. It is called when the
// leader changes. Subsequent IDs are greater than any that the previous leader assigned, so a
// watcher that resumes from an earlier ID receives a gap event.
func (f *Feed) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.segments, f.next = nil, max(f.next, uint64(time.Now().UnixMicro()))
	close(f.reset)
	f.reset = make(chan struct{})
}

// Close terminates all watchers with CodeUnavailable.
func (f *Feed) Close() { f.closeOnce.Do(func() { close(f.closed) }) }

// ExpectWatcher makes the feed retain the next Capacity events, even if it has no watchers. Call it
// when a watcher is about to start but the caller must first look up the ID to start from. The
// watcher then misses none of the events that are published during the lookup.
func (f *Feed) ExpectWatcher() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.retention = Capacity
}

// Watch returns the events that match req. It starts after the event whose ID is req.After. If
// req.After is zero, it starts with the next event published. See [holdfast.Service].
func (f *Feed) Watch(ctx context.Context, req holdfast.WatchRequest) iter.Seq2[holdfast.Event, error] {
	f.mu.Lock()
	f.watchers++
	w := &watcher{feed: f, filter: filter{req.Prefix, req.UID}, after: cmp.Or(req.After, f.next-1), reset: f.reset}
	f.mu.Unlock()
	remove := sync.OnceFunc(f.removeWatcher)
	// Unregister the watcher when ctx ends, even if the caller never iterates over the events.
	stop := context.AfterFunc(ctx, remove)
	return func(yield func(holdfast.Event, error) bool) {
		defer remove()
		defer stop()
		if err := w.run(ctx, yield); err != nil {
			yield(holdfast.Event{}, err)
		}
	}
}

// removeWatcher unregisters a watcher. The feed retains the next Capacity events in case the
// watcher resumes.
func (f *Feed) removeWatcher() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watchers--
	f.retention = Capacity
}
