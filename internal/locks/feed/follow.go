package feed

import "holdfast"

// PublishFrom is like Publish, but for events whose IDs another process has assigned. The first
// argument is the ID of events[0], and the other IDs follow consecutively. PublishFrom skips events
// that the feed already has. If events are missing before events[0], watchers receive a gap event.
//
// A feed must not mix Publish and PublishFrom.
func (f *Feed) PublishFrom(first uint64, events []holdfast.Event) {
	f.mu.Lock()
	if first > f.next || f.interrupted {
		f.continueFrom(first)
	}
	known := min(f.next-first, uint64(len(events)))
	f.mu.Unlock()
	f.Publish(events[known:])
}

// Interrupt records that the feed has lost contact with the source of its events, and may be
// missing some. The interruption lasts until Resume or PublishFrom supplies the ID of the next
// event.
func (f *Feed) Interrupt() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.interrupted = true
}

// Resume ends an interruption. The argument is the ID of the next event. If the feed has missed any
// events, watchers receive a gap event.
func (f *Feed) Resume(next uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.interrupted {
		f.continueFrom(next)
	}
}

// NextID returns the ID of the next event, as far as this process knows.
func (f *Feed) NextID() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.next
}

// continueFrom sets the ID of the next event. If that is not the ID that the feed expected, it
// drops all retained events and wakes the watchers, so that they notice the gap.
func (f *Feed) continueFrom(next uint64) {
	f.interrupted = false
	if next == f.next {
		return
	}
	f.segments, f.next = nil, next
	f.waiting.wakeAll()
}
