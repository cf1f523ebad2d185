package servicetest

import (
	"context"
	"fmt"
	"time"

	"holdfast"
)

// watcher collects the events of one Watch call.
type watcher struct {
	c      *fixture
	cancel context.CancelFunc
	events chan holdfast.Event
	done   chan struct{} // closed when the watch has ended and err is set
	err    error
	last   uint64
}

// watch starts watching all events under the fixture's prefix.
func (c *fixture) watch() *watcher {
	c.t.Helper()
	return c.watchFor(holdfast.WatchRequest{})
}

// watchFor starts watching the events that match req. It expects short names in req.Prefix and
// req.UID (see [fixture.name]).
func (c *fixture) watchFor(req holdfast.WatchRequest) *watcher {
	c.t.Helper()
	req.Prefix = c.name(req.Prefix)
	if req.UID != "" {
		req.UID = c.name(req.UID)
	}
	ctx, cancel := context.WithCancel(c.ctx)
	events, err := c.home.Watch(ctx, req)
	if err != nil {
		cancel()
		c.must(err, "watch %+v", req)
	}
	w := &watcher{
		c: c, cancel: cancel, last: req.After,
		events: make(chan holdfast.Event, 1<<14), // large enough for any case
		done:   make(chan struct{}),
	}
	c.calls.Go(func() {
		defer close(w.done)
		for event, err := range events {
			if err != nil {
				w.err = err
				return
			}
			w.events <- event
		}
	})
	return w
}

// next waits for the next event, and checks that event IDs increase.
func (w *watcher) next() holdfast.Event {
	w.c.t.Helper()
	var event holdfast.Event
	select {
	case event = <-w.events:
	case <-w.done:
		w.c.t.Fatalf("the watch has ended: %v", w.err)
	case <-time.After(timeout):
		w.c.t.Fatalf("no event came within %v", timeout)
	}
	if event.ID <= w.last {
		w.c.t.Fatalf("event %d came after event %d: %+v", event.ID, w.last, event)
	}
	w.last = event.ID
	return event
}

// expects checks that the next events are exactly the given ones, which are written as "granted a
// x" or "waiting b x". It returns the events for further checks.
func (w *watcher) expects(want ...string) []holdfast.Event {
	w.c.t.Helper()
	var events []holdfast.Event
	var got []string
	for range want {
		event := w.next()
		events = append(events, event)
		got = append(got, fmt.Sprintf("%s %s %s", event.Type, w.c.short(event.UID), w.c.short(event.Key)))
		equal(w.c, "events", got, want[:len(got)])
	}
	return events
}

// ends cancels the watch, and checks that it ends without an error.
func (w *watcher) ends() {
	w.c.t.Helper()
	w.cancel()
	select {
	case <-w.done:
	case <-time.After(timeout):
		w.c.t.Fatalf("the watch did not end within %v after its ctx had ended", timeout)
	}
	w.c.must(w.err, "the watch, when its ctx ended")
}
