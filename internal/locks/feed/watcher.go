package feed

import (
	"context"
	"strings"
	"time"

	"holdfast"
)

// filter selects events, as the fields of a [holdfast.WatchRequest] do.
type filter struct{ prefix, uid string }

func (f *filter) matches(e *holdfast.Event) bool {
	return strings.HasPrefix(e.Key, f.prefix) && (f.uid == "" || e.UID == f.uid)
}

// watcher reads the events of a feed. Each watcher runs in its own goroutine.
type watcher struct {
	feed   *Feed
	filter filter
	after  uint64          // the ID of the last event read
	reset  <-chan struct{} // Feed.reset when the watcher began

	from    uint64 // after, when the watcher last waited
	matches uint64 // the number of events since then that matched
}

// run yields the events that match, until yield returns false or ctx ends. If the feed ends the watcher, it returns the
// reason.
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

// read returns some of the next events, or none if the watcher has read them all. It also returns a gap event if events
// before them have been dropped, or if the watcher resumes from an ID that the feed has not assigned.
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

// If fewer than one in rare events match, waking the watcher for each match costs less than letting it filter all events.
const rareMatchRatio = 1024

// wait returns when there may be a matching event, or when the watcher has to end. If events match often, and watchers wake at a
// higher rate than the pacer allows, it pauses until there are several events.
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
		case <-f.closed: // read the rest first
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
