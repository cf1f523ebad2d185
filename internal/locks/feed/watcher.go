package feed

import (
	"context"
	"strings"
	"time"

	"holdfast"
)

// filter selects events by the Prefix and UID of a [holdfast.WatchRequest].
type filter struct{ prefix, uid string }

func (f *filter) matches(e *holdfast.Event) bool {
	return strings.HasPrefix(e.Key, f.prefix) && (f.uid == "" || e.UID == f.uid)
}

// watcher reads the events of a feed. Each watcher runs in its own goroutine.
type watcher struct {
	feed   *Feed
	filter filter
	after  uint64 // the ID of the last event read
	// reset is the channel that Feed.reset held when the watcher started. When it is closed, the
	// watcher must stop.
	reset <-chan struct{}

	// These two fields measure how often events match the filter; see rareMatchRatio. They cover
	// the period since the watcher last waited. w.from is the ID of the last event read before that
	// period.
	from    uint64
	matches uint64 // number of matching events since the watcher last waited
}

// run yields matching events until yield returns false or ctx is done. If the feed terminates the
// watcher, run returns the reason.
func (w *watcher) run(ctx context.Context, yield func(holdfast.Event, error) bool) error {
	w.from = w.after
	for {
		select {
		case <-w.reset:
			return holdfast.Unavailable(nil, "another server publishes the events; watch again")
		default:
		}
		events, gap := w.read()
		if gap.Type != "" && (ctx.Err() != nil || !yield(gap, nil)) {
			return nil
		}
		for i := range events {
			if w.filter.matches(&events[i]) {
				w.matches++
				if ctx.Err() != nil || !yield(events[i], nil) {
					return nil
				}
			}
		}
		if len(events) > 0 {
			continue
		}
		if err := w.wait(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// read returns the next batch of events, which is empty if the watcher has caught up. It also
// returns a gap event if unread events were dropped, or if the watcher resumed from an ID that the
// feed has not assigned.
func (w *watcher) read() (events []holdfast.Event, gap holdfast.Event) {
	f := w.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if oldest := f.next - f.kept(); w.after+1 < oldest || w.after >= f.next {
		w.after = oldest - 1
		gap = holdfast.Event{ID: w.after, Type: holdfast.EventGap}
	}
	if w.after+1 < f.next {
		i := w.after + 1 - f.first
		events = f.segments[i/segmentSize][i%segmentSize:]
		w.after += uint64(len(events))
	}
	return events, gap
}

// rareMatchRatio is the threshold for exempting a watcher from the rate limit on wake-ups. A
// watcher is exempt if fewer than one in this many events matches its filter. Waking such a watcher
// for each match is cheaper than pausing it. After a pause, it would have to filter every event
// that was published in the meantime.
const rareMatchRatio = 1024

// wait blocks until a matching event may be available or the watcher must stop.
//
// Normally the next matching event wakes the watcher. If the watcher has frequent matches and the
// feed's wake-ups exceed the pacer's rate, wait sleeps for a while instead. Events accumulate
// during the pause, and the watcher then reads them in one batch.
func (w *watcher) wait(ctx context.Context) error {
	f := w.feed
	often := w.matches*rareMatchRatio > w.after-w.from
	w.from, w.matches = w.after, 0
	f.mu.Lock()
	if w.after+1 != f.next {
		f.mu.Unlock()
		return nil
	}
	var pause time.Duration
	if often {
		pause = f.pacer.pause(time.Now())
	}
	if pause > 0 {
		backlog := f.pacer.awaitBacklog()
		f.mu.Unlock()
		select {
		case <-time.After(pause):
		case <-backlog:
		case <-w.reset:
		case <-ctx.Done():
		case <-f.closed: // deliver the remaining events before reporting the shutdown
		}
		return nil
	}
	g := f.waiting.join(w.filter)
	f.mu.Unlock()
	select {
	case <-g.woken:
		w.after = max(w.after, g.after)
		return nil
	case <-w.reset:
	case <-ctx.Done():
	case <-f.closed:
		return holdfast.Unavailable(nil, "the service is shutting down")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting.leave(g)
	return nil
}
