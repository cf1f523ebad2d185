// Package feed delivers events from a store to any number of watchers. It keeps the last [Capacity] events,
// so that a watcher can resume after a disconnect. A watcher that falls further behind gets a gap event. It
// never blocks the store.
//
// Watchers that have read all events wait in groups with the same filter, and an event wakes only the groups
// whose filter it matches. So the cost of publishing does not grow with the number of watchers. If watchers wake
// at a high rate, they pause between two reads, and then read many events at a time.
//
// After the last watcher has left, the feed keeps the next Capacity events, since the watcher may resume. It only counts later
// events.
package feed

import (
	"cmp"
	"context"
	"iter"
	"sync"
	"time"

	"holdfast"
)

// Capacity is the number of events that a feed keeps for watchers that resume or are slow.
const Capacity = 1 << 14

// segmentSize is the number of events in a segment. Capacity is a multiple of it.
const segmentSize = 256

// Feed is a sequence of events with growing IDs. It is safe for concurrent use.
type Feed struct {
	mu sync.Mutex

	// segments contains the newest events: at least Capacity, or all if there have been fewer. All segments but the
	// last are full. Published events never change, so watchers read them without the mutex.
	segments [][]holdfast.Event
	first    uint64 // ID of the first event in segments; meaningless while there are none
	next     uint64 // ID of the next event

	watchers  int
	retention int // without watchers: the number of further events to keep

	waiting groups // watchers that have read all events
	pacer   pacer  // watchers that pause before they read on

	interrupted bool // see Interrupt

	reset chan struct{} // closed and replaced by Reset, to end the watchers that began before it

	closed    chan struct{}
	closeOnce sync.Once
}

// New returns an empty feed. Its IDs begin at the wall clock in microseconds, so that they grow across restarts.
func New() *Feed {
	return &Feed{next: uint64(time.Now().UnixMicro()), reset: make(chan struct{}), closed: make(chan struct{})}
}

// Publish assigns IDs to events that have just happened, and adds copies of them to the feed. It does not wait for watchers.
func (f *Feed) Publish(events []holdfast.Event) { f.PublishAt(time.Now(), events) }

// PublishAt is like Publish, for events that happened at the time now.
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
	now = now.Round(0) // without the monotonic clock, which only this process has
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

// addSegment begins a segment, and drops the oldest one if there are enough events without it.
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

// Reset drops all events and ends all watchers with CodeUnavailable. It is called when this process takes over from
// another one. The next IDs are greater than any that the other process assigned, so a watcher that resumes from an
// earlier ID gets a gap event.
func (f *Feed) Reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.segments, f.next = nil, max(f.next, uint64(time.Now().UnixMicro()))
	close(f.reset)
	f.reset = make(chan struct{})
}

// Close ends all watchers with CodeUnavailable.
func (f *Feed) Close() { f.closeOnce.Do(func() { close(f.closed) }) }

// ExpectWatcher makes the feed keep the next events for a watcher that is about to begin, and does not know its first ID yet.
func (f *Feed) ExpectWatcher() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.retention = Capacity
}

// Watch returns the events that req selects: those that follow the call, or those after the ID req.After. See
// [holdfast.Service].
func (f *Feed) Watch(ctx context.Context, req holdfast.WatchRequest) iter.Seq2[holdfast.Event, error] {
	f.mu.Lock()
	f.watchers++
	w := &watcher{feed: f, filter: filter{req.Prefix, req.UID}, after: cmp.Or(req.After, f.next-1), reset: f.reset}
	f.mu.Unlock()
	remove := sync.OnceFunc(f.removeWatcher)
	stop := context.AfterFunc(ctx, remove) // even if the sequence is never ranged over
	return func(yield func(holdfast.Event, error) bool) {
		defer remove()
		defer stop()
		if err := w.run(ctx, yield); err != nil {
			yield(holdfast.Event{}, err)
		}
	}
}

// removeWatcher removes a watcher. If it was the last one, the feed keeps the next events, since the watcher may resume.
func (f *Feed) removeWatcher() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watchers--
	f.retention = Capacity
}
