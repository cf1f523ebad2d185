package feed

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
)

func event(key, uid string) []holdfast.Event {
	return []holdfast.Event{{Type: holdfast.EventGranted, Key: key, UID: uid}}
}

// take returns the next n events.
func take(t *testing.T, events iter.Seq2[holdfast.Event, error], n int) []holdfast.Event {
	t.Helper()
	var taken []holdfast.Event
	for e, err := range events {
		if err != nil {
			t.Fatal(err)
		}
		if taken = append(taken, e); len(taken) == n {
			break
		}
	}
	return taken
}

func TestWatchBeginsWithTheCall(t *testing.T) {
	f := New()
	f.Publish(event("before", "a"))
	events := f.Watch(t.Context(), holdfast.WatchRequest{})
	f.Publish(event("x", "a"))
	f.Publish(event("y", "b"))
	got := take(t, events, 2)
	if got[0].Key != "x" || got[1].Key != "y" || got[1].ID != got[0].ID+1 {
		t.Fatalf("%+v", got)
	}
}

// An event may come after a watcher has read all others, and before it waits.
func TestEventJustBeforeTheWaitIsNotMissed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		f.ExpectWatcher()
		w := &watcher{feed: f, after: f.next - 1, reset: f.reset}
		if events, _ := w.read(); len(events) > 0 {
			t.Fatalf("there are events: %+v", events)
		}
		f.Publish(event("x", "a"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := w.wait(ctx); err != nil || ctx.Err() != nil {
			t.Errorf("the watcher waits for the next event: %v", err)
		}
	})
}

func TestWatchIsFiltered(t *testing.T) {
	f := New()
	events := f.Watch(t.Context(), holdfast.WatchRequest{Prefix: "job/", UID: "b"})
	f.Publish(event("job/1", "a"))
	f.Publish(event("file/1", "b"))
	f.Publish(event("job/2", "b"))
	if got := take(t, events, 1); got[0].Key != "job/2" {
		t.Fatalf("%+v", got)
	}
}

func TestResume(t *testing.T) {
	f := New()
	all := f.Watch(t.Context(), holdfast.WatchRequest{})
	for i := range 10 {
		f.Publish(event(fmt.Sprint(i), "a"))
	}
	first := take(t, all, 4)
	rest := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: first[3].ID}), 6)
	if rest[0].Key != "4" || rest[5].Key != "9" {
		t.Fatalf("%+v", rest)
	}
}

// A watcher can resume over Capacity events, whether there are other watchers or not. After one more it gets a gap.
func TestGapIsReported(t *testing.T) {
	for name, others := range map[string]int{"no other watchers": 0, "other watchers": 2} {
		t.Run(name, func(t *testing.T) {
			f := New()
			for range others {
				f.Watch(t.Context(), holdfast.WatchRequest{})
			}
			events := f.Watch(t.Context(), holdfast.WatchRequest{})
			f.Publish(event("seen", "a"))
			seen := take(t, events, 1)[0].ID
			for range Capacity {
				f.Publish(event("x", "a"))
			}
			if got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: seen}), Capacity); got[0].Type != holdfast.EventGranted || got[0].ID != seen+1 {
				t.Fatalf("%+v", got[0])
			}
			f.Publish(event("one more", "a"))
			got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: seen}), 2)
			if got[0].Type != holdfast.EventGap || got[1].ID != seen+2 {
				t.Fatalf("%+v", got)
			}
			// An ID from before a restart is a gap, too.
			for _, other := range []uint64{1, f.next, f.next + 1000} {
				if got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: other}), 1); got[0].Type != holdfast.EventGap {
					t.Fatalf("%+v", got)
				}
			}
		})
	}
}

func TestNewestEventsAreKept(t *testing.T) {
	f := New()
	f.Watch(t.Context(), holdfast.WatchRequest{})
	const all = 2*Capacity + Capacity/2
	for i := 0; i < all; i += 2 { // two at once, as from one command
		f.Publish(append(event(strconv.Itoa(i), "a"), event(strconv.Itoa(i+1), "a")...))
	}
	oldest := f.NextID() - Capacity
	for i, e := range take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: oldest - 1}), Capacity) {
		if e.ID != oldest+uint64(i) || e.Key != strconv.Itoa(all-Capacity+i) {
			t.Fatalf("event %d of those kept is %+v", i, e)
		}
	}
}

// After ExpectWatcher, the next Capacity events are kept without a watcher.
func TestExpectedWatcherMissesNoEvent(t *testing.T) {
	f := New()
	from := f.NextID() - 1
	f.ExpectWatcher()
	f.Publish(event("x", "a"))
	for range Capacity - 1 {
		f.Publish(event("y", "a"))
	}
	if got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: from}), 1); got[0].Key != "x" {
		t.Errorf("%+v", got)
	}
	f = New()
	f.ExpectWatcher()
	for range Capacity + 1 {
		f.Publish(event("x", "a"))
	}
	if f.kept() != 0 {
		t.Errorf("%d events are kept, want none", f.kept())
	}
}

// A watcher gets all events that there are before it waits, and wakes for the next one.
func TestEveryWatcherIsWoken(t *testing.T) {
	for _, n := range []int{1, segmentSize - 1, segmentSize, segmentSize + 1, 2*segmentSize + 1} {
		bubble.Test(t, func(t *testing.T) {
			f := New()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			const watchers = 3
			var seen atomic.Int64
			for range watchers {
				events := f.Watch(ctx, holdfast.WatchRequest{})
				for range n {
					f.Publish(event("x", "a"))
				}
				go func() {
					for range events {
						seen.Add(1)
					}
				}()
				synctest.Wait() // until it waits
			}
			want := int64(n * (1 + 2 + 3))
			for range 2 {
				if got := seen.Load(); got != want {
					t.Errorf("%d events were seen, want %d", got, want)
				}
				f.Publish(event("x", "a"))
				synctest.Wait()
				want += watchers
			}
		})
	}
}

// Reset ends all watches. A watcher that resumes from an earlier ID gets a gap.
func TestReset(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for name, next := range map[string]uint64{"of long ago": 100, "ahead of the clock": uint64(time.Now().Add(time.Hour).UnixMicro())} {
			f := New()
			f.Interrupt()
			f.Resume(next)
			ended := make(chan error)
			busy := f.Watch(t.Context(), holdfast.WatchRequest{})
			f.Publish(event("x", "a"))
			go func() {
				for _, err := range f.Watch(t.Context(), holdfast.WatchRequest{}) {
					ended <- err
				}
				close(ended)
			}()
			synctest.Wait()
			f.Reset()
			if err := <-ended; holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
				t.Errorf("%s: a watcher that waits: %v", name, err)
			}
			if _, more := <-ended; more {
				t.Errorf("%s: a watch goes on after its error", name)
			}
			for e, err := range busy {
				if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
					t.Fatalf("%s: a watcher that is behind: %+v, %v", name, e, err)
				}
			}
			if want := max(next+1, uint64(time.Now().UnixMicro())); f.NextID() != want {
				t.Errorf("%s: the next event is %d, not %d", name, f.NextID(), want)
			}
			again := f.Watch(t.Context(), holdfast.WatchRequest{After: next - 1})
			f.Publish(event("y", "a"))
			if got := take(t, again, 2); got[0].Type != holdfast.EventGap || got[1].Key != "y" {
				t.Errorf("%s: %+v", name, got)
			}
			f.Reset() // without watchers
		}
	})
}

// No events are kept before the first watcher, nor later than Capacity events after the last one has left. They still get
// their IDs, so that a watcher that resumes gets a gap.
func TestNoEventsAreKeptWithoutWatchers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		before := f.NextID()
		f.Publish(event("x", "a"))
		if f.kept() != 0 || f.NextID() != before+1 {
			t.Fatalf("%d are kept, the next is %d after %d", f.kept(), f.NextID(), before)
		}
		if got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: before - 1}), 1); got[0].Type != holdfast.EventGap || got[0].ID != before {
			t.Fatalf("%+v", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		f.Watch(ctx, holdfast.WatchRequest{}) // which is never read
		for range 3 * Capacity {
			f.Publish(event("x", "a"))
		}
		cancel()
		synctest.Wait() // until it has left
		for range Capacity {
			f.Publish(event("x", "a"))
		}
		if f.kept() != Capacity {
			t.Fatalf("%d are kept", f.kept())
		}
		f.Publish(append(event("x", "a"), event("y", "a")...))
		if f.segments != nil {
			t.Fatalf("%d are kept", f.kept())
		}
		last := f.NextID() - 1
		events := f.Watch(t.Context(), holdfast.WatchRequest{After: last}) // has missed nothing
		f.Publish(event("z", "a"))
		if got := take(t, events, 1); got[0].Key != "z" || got[0].ID != last+1 {
			t.Fatalf("%+v", got)
		}
		if got := take(t, f.Watch(t.Context(), holdfast.WatchRequest{After: last - 1}), 2); got[0].Type != holdfast.EventGap || got[1].Key != "z" {
			t.Fatalf("%+v", got)
		}
	})
}

func TestSlowWatcherDoesNotBlock(t *testing.T) {
	f := New()
	slow := f.Watch(t.Context(), holdfast.WatchRequest{})
	f.Publish(event("first", "a"))
	n := 0
	for e, err := range slow {
		if err != nil {
			t.Fatal(err)
		}
		switch n++; {
		case n == 1:
			for range 3 * Capacity {
				f.Publish(event("x", "a")) // while the watcher is busy
			}
		case e.Type != holdfast.EventGap:
			t.Fatalf("got %+v, want a gap", e)
		default:
			return
		}
	}
}

func TestWatchEndsWithItsContext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan int)
		go func() {
			n := 0
			for range f.Watch(ctx, holdfast.WatchRequest{}) {
				n++
			}
			ended <- n
		}()
		synctest.Wait()
		f.Publish(event("x", "a"))
		synctest.Wait()
		cancel()
		if n := <-ended; n != 1 {
			t.Fatalf("%d events", n)
		}
	})
}

func TestWatchEndsBetweenEventsThatAreThere(t *testing.T) {
	f := New()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	events := f.Watch(ctx, holdfast.WatchRequest{})
	f.Publish(named("x", "y"))
	n := 0
	for range events {
		n++
		cancel()
	}
	if n != 1 {
		t.Fatalf("%d events", n)
	}
}

func TestWatchEndsWithTheFeed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		ended := make(chan error)
		go func() {
			for _, err := range f.Watch(t.Context(), holdfast.WatchRequest{}) {
				ended <- err
			}
			close(ended)
		}()
		synctest.Wait()
		f.Close()
		f.Close()
		if err := <-ended; holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Fatal(err)
		}
		<-ended
	})
}

func TestWatcherWakesOnlyForItsFilter(t *testing.T) {
	for name, test := range map[string]struct {
		request       holdfast.WatchRequest
		other, wanted []holdfast.Event
	}{
		"uid":            {holdfast.WatchRequest{UID: "a"}, event("x", "ab"), event("x", "a")},
		"prefix":         {holdfast.WatchRequest{Prefix: "job/"}, event("job", "a"), event("job/", "a")},
		"prefix and uid": {holdfast.WatchRequest{Prefix: "job/", UID: "a"}, append(event("job/1", "b"), event("jo", "a")...), event("job/1", "a")},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := New()
				seen := make(chan holdfast.Event, 1)
				events := f.Watch(t.Context(), test.request)
				go func() { seen <- take(t, events, 1)[0] }()
				synctest.Wait()
				group := f.waiting.byFilter[filter{test.request.Prefix, test.request.UID}]
				for range 2 * Capacity { // more than are kept: they are no gap for this watcher
					f.Publish(test.other)
				}
				select {
				case <-group.woken:
					t.Error("woken by an event that does not match")
				default:
				}
				f.Publish(test.wanted)
				if e := <-seen; e.Type != holdfast.EventGranted || e.ID != f.NextID()-1 {
					t.Errorf("%+v", e)
				}
				if len(f.waiting.byFilter)+len(f.waiting.shapes) > 0 {
					t.Errorf("groups are left: %+v", f.waiting)
				}
			})
		})
	}
}

func TestWatchersThatLeaveAreForgotten(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		ctx, cancel := context.WithCancel(t.Context())
		for _, uid := range []string{"", "a", "a", "b"} {
			go func() {
				for range f.Watch(ctx, holdfast.WatchRequest{UID: uid}) {
				}
			}()
		}
		synctest.Wait()
		if len(f.waiting.byFilter) != 3 {
			t.Errorf("%d groups", len(f.waiting.byFilter))
		}
		cancel()
		synctest.Wait()
		if len(f.waiting.byFilter)+len(f.waiting.shapes) > 0 {
			t.Errorf("groups are left: %+v", f.waiting)
		}
	})
}

// Very many watchers of everything see all events in their order, the first one at once, and wake for several at a time.
func TestManyWatchersPauseBetweenReads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		const watchers, all = 1500, 40
		var late, wrong, done, wakes atomic.Int64
		for range watchers {
			events := f.Watch(t.Context(), holdfast.WatchRequest{})
			go func() {
				n := 0
				var last time.Time
				for e := range events {
					if now := time.Now(); now != last {
						wakes.Add(1)
						last = now
					}
					if e.Key != strconv.Itoa(n) {
						wrong.Add(1)
					}
					published := e.Exp
					if delay := time.Duration(time.Now().UnixNano()) - published; delay > maxPause || n == 0 && delay > 0 {
						late.Add(1)
					}
					if n++; n == all {
						break
					}
				}
				done.Add(1)
			}()
		}
		synctest.Wait()
		for i := range all {
			f.Publish([]holdfast.Event{{Type: holdfast.EventGranted, Key: strconv.Itoa(i), Exp: time.Duration(time.Now().UnixNano())}})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(maxPause)
		synctest.Wait()
		if done.Load() != watchers || wrong.Load() > 0 || late.Load() > 0 {
			t.Errorf("%d of %d have seen everything; %d events out of order, %d late", done.Load(), watchers, wrong.Load(), late.Load())
		}
		if wakes := wakes.Load(); wakes > watchers*all/4 {
			t.Errorf("the watchers woke %d times", wakes)
		}
	})
}

func TestBacklogEndsPause(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := New()
		f.pacer.allowed = time.Now().Add(time.Hour) // every watcher has to pause as long as possible
		began := time.Now()
		var seen atomic.Int64
		events := f.Watch(t.Context(), holdfast.WatchRequest{})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			for e := range events {
				if e.Type != holdfast.EventGap {
					seen.Add(1)
				}
				if ctx.Err() != nil {
					return
				}
			}
		}()
		for range 3 * Capacity / 256 {
			for range 256 {
				f.Publish(event("x", "a"))
			}
			synctest.Wait()
		}
		if n := seen.Load(); n < 2*Capacity || time.Since(began) > 0 {
			t.Errorf("%d events were seen after %v", n, time.Since(began))
		}
		cancel()
		f.Publish(event("x", "a"))
	})
}
