package feed

import (
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast"
	"holdfast/internal/test/bubble"
)

func named(keys ...string) []holdfast.Event {
	events := make([]holdfast.Event, len(keys))
	for i, key := range keys {
		events[i] = holdfast.Event{Type: holdfast.EventGranted, Key: key}
	}
	return events
}

// newFollower returns a feed whose events come from another process, the next one with the ID next. read reads the next
// event of a watcher.
func newFollower(t *testing.T, next uint64) (f *Feed, read func() string) {
	t.Helper()
	f = New()
	f.Interrupt()
	f.Resume(next)
	pull, stop := iter.Pull2(f.Watch(t.Context(), holdfast.WatchRequest{}))
	t.Cleanup(stop)
	return f, func() string {
		t.Helper()
		e, err, ok := pull()
		if err != nil || !ok {
			t.Fatalf("the watcher ended: %v", err)
		}
		return strings.TrimSpace(fmt.Sprintf("%d %s %s", e.ID, e.Type, e.Key))
	}
}

func wantEvents(t *testing.T, read func() string, want ...string) {
	t.Helper()
	for _, want := range want {
		if got := read(); got != want {
			t.Fatalf("got event %q, want %q", got, want)
		}
	}
}

func TestEventsOfAnotherProcessKeepTheirIDs(t *testing.T) {
	f, read := newFollower(t, 100)
	f.PublishFrom(100, named("a", "b"))
	f.PublishFrom(101, named("b", "c")) // b is known
	f.PublishFrom(101, named("b"))
	wantEvents(t, read, "100 granted a", "101 granted b", "102 granted c")
	if f.NextID() != 103 {
		t.Errorf("the next ID is %d, want 103", f.NextID())
	}
}

func TestMissingEventsAreGap(t *testing.T) {
	f, read := newFollower(t, 100)
	f.PublishFrom(100, named("a"))
	wantEvents(t, read, "100 granted a")
	f.PublishFrom(102, named("c"))
	wantEvents(t, read, "101 gap", "102 granted c")
}

func TestInterruptionWithoutMissingEventsIsNoGap(t *testing.T) {
	f, read := newFollower(t, 100)
	f.PublishFrom(100, named("a"))
	wantEvents(t, read, "100 granted a")
	f.Interrupt()
	f.Resume(101)
	f.PublishFrom(101, named("b"))
	wantEvents(t, read, "101 granted b")
	f.Resume(200) // has no effect without an interruption
	f.PublishFrom(102, named("c"))
	wantEvents(t, read, "102 granted c")
}

// The other process may have lost its events, and begin again with lower IDs.
func TestLowerIDsAfterInterruptionAreGap(t *testing.T) {
	f, read := newFollower(t, 100)
	f.PublishFrom(100, named("a"))
	wantEvents(t, read, "100 granted a")
	f.Interrupt()
	f.Resume(50)
	f.PublishFrom(50, named("b"))
	wantEvents(t, read, "49 gap", "50 granted b")
	f.Interrupt()
	f.PublishFrom(40, named("c")) // also without Resume
	wantEvents(t, read, "39 gap", "40 granted c")
}

func TestInterruptionWithoutEventsIsNoGap(t *testing.T) {
	f := New()
	f.ExpectWatcher()
	first := f.NextID()
	f.PublishFrom(first, named("a"))
	f.Interrupt()
	f.Resume(first + 1)
	if got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: first - 1}), 1); got[0].Key != "a" {
		t.Errorf("%+v", got)
	}
}

// A watcher that waits gets a gap when it is known, not with the next event.
func TestGapIsReportedAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		events := f.Watch(t.Context(), holdfast.WatchRequest{})
		gap := make(chan []holdfast.Event, 1)
		go func() { gap <- take(t, events, 1) }()
		synctest.Wait()
		f.Interrupt()
		f.Resume(f.NextID() + 5)
		if got := <-gap; got[0].Type != holdfast.EventGap || got[0].ID != f.NextID()-1 {
			t.Errorf("%+v", got)
		}
	})
}
