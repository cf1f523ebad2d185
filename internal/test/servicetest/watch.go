package servicetest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast"
)

// Watch streams the events of holds and waiters in order.
var watching = []testCase{
	{"granted and released", watchGranted},
	{"extended, by extend and by asking again", watchExtended},
	{"expired", watchExpired},
	{"forced, with the reason", watchForced},
	{"waiting, and granted later", watchWaiting},
	{"waiting, and cancelled", watchCancelled},
	{"an upgrade is granted", watchUpgrade},
	{"what changes nothing causes no event", watchNothing},
	{"only what happens under the prefix", watchPrefix},
	{"only what happens to the uid", watchUID},
	{"from the moment of the call", watchFromCall},
	{"after the last event seen", watchResumes},
	{"after an old event: all later events that are kept, or a gap", watchGap},
	{"every watcher sees the same", watchSame},
	{"it ends with its ctx, without an error", watchEnds},
	{"it ends when the loop over the events breaks", watchBreak},
}

// These cases must not run in parallel with others, because they could cause gaps for other
// watchers.
var watchingAlone = []testCase{
	{"a watcher that does not read delays no other client, and gets a gap", watchUnread},
}

// compareEvent compares the fields of an event that watcher.expects ignores.
func (c *fixture) compareEvent(got, want holdfast.Event) {
	c.t.Helper()
	want.ID, want.Time, want.Type, want.Key, want.UID = got.ID, got.Time, got.Type, got.Key, got.UID
	if got != want || got.Time.IsZero() {
		c.t.Fatalf("event\n got %+v\nwant %+v", got, want)
	}
}

func watchGranted(c *fixture) {
	w := c.watch()
	c.note("why").lock("a", "y", "x shared 3")
	events := w.expects("granted a y", "granted a x")
	version := c.version("a", "x")
	c.compareEvent(events[0], holdfast.Event{Version: version, Exp: time.Minute, Note: "why"})
	c.compareEvent(events[1], holdfast.Event{Mode: holdfast.Shared, Limit: 3, Version: version, Exp: time.Minute, Note: "why"})
	c.unlock("a", "x", "y")
	events = w.expects("released a x", "released a y")
	c.compareEvent(events[0], holdfast.Event{Mode: holdfast.Shared, Limit: 3, Version: version, Note: "why"})
	c.compareEvent(events[1], holdfast.Event{Version: version, Note: "why"})
}

func watchExtended(c *fixture) {
	w := c.watch()
	c.lock("a", "x", "y shared")
	w.expects("granted a x", "granted a y")
	version := c.version("a", "x")
	c.exp(time.Hour).extend("a", c.token("a", "y"))
	events := w.expects("extended a y")
	c.compareEvent(events[0], holdfast.Event{Mode: holdfast.Shared, Version: version, Exp: time.Hour})
	c.exp(2 * time.Hour).extend("a")
	w.expects("extended a x", "extended a y")
	c.exp(3*time.Hour).lock("a", "z", "x shared")
	events = w.expects("granted a z", "extended a x")
	c.compareEvent(events[1], holdfast.Event{Version: version, Exp: 3 * time.Hour})
}

func watchExpired(c *fixture) {
	w := c.watch()
	sent := time.Now()
	c.exp(shortly).note("why").lock("a", "x")
	w.expects("granted a x")
	events := w.expects("expired a x")
	c.notBefore(sent, shortly, time.Now())
	c.compareEvent(events[0], holdfast.Event{Version: c.version("a", "x"), Note: "why"})
}

func watchForced(c *fixture) {
	w := c.watch()
	c.lock("b", "x shared")
	c.lock("a", "x shared")
	d := c.waits("d", "x")
	c.force("x")
	d.granted()
	events := w.expects("granted b x", "granted a x", "waiting d x", "forced a x", "forced b x", "granted d x")
	c.compareEvent(events[3], holdfast.Event{Mode: holdfast.Shared, Version: c.version("a", "x"), Reason: forceReason})
	c.compareEvent(events[5], holdfast.Event{Version: c.version("d", "x"), Exp: time.Minute})
}

func watchWaiting(c *fixture) {
	w := c.watch()
	c.lock("a", "x")
	b := c.note("why").waits("b", "x", "y shared 2")
	d := c.waits("d", "x")
	c.unlock("a", "x")
	b.granted()
	c.unlock("b", "x", "y")
	d.granted()
	events := w.expects("granted a x", "waiting b x", "waiting b y", "waiting d x",
		"released a x", "granted b x", "granted b y",
		"released b x", "released b y", "granted d x")
	c.compareEvent(events[1], holdfast.Event{Note: "why"})
	c.compareEvent(events[2], holdfast.Event{Mode: holdfast.Shared, Limit: 2, Note: "why"})
	c.compareEvent(events[6], holdfast.Event{
		Mode: holdfast.Shared, Limit: 2, Version: c.version("b", "x"), Exp: time.Minute, Note: "why",
	})
}

func watchCancelled(c *fixture) {
	w := c.watch()
	c.lock("a", "x")
	w.expects("granted a x")
	c.note("why").waits("b", "x", "y").disconnects()
	events := w.expects("waiting b x", "waiting b y", "cancelled b x", "cancelled b y")
	c.compareEvent(events[2], holdfast.Event{Note: "why"})
	c.wait(shortly).start("d", "x").timesOut()
	w.expects("waiting d x", "cancelled d x")
}

func watchUpgrade(c *fixture) {
	w := c.watch()
	c.lock("a", "x shared 2")
	c.lock("a", "x")
	events := w.expects("granted a x", "granted a x")
	c.compareEvent(events[1], holdfast.Event{Version: c.version("a", "x"), Exp: time.Minute})
	c.unlock("a", "x")
	w.expects("released a x")
}

func watchNothing(c *fixture) {
	w := c.watch()
	c.lock("a", "x")
	c.rejected("b", "x")
	c.unlockTokens("b", c.token("a", "x"))
	c.extend("b", c.token("a", "x"))
	c.extend("b")
	c.force("y")
	c.check("x")
	c.lock("b", "y")
	d := c.waits("a", "y")
	c.deadlock("b", "x")
	c.resend(d)
	c.unlock("b", "y")
	d.granted()
	w.expects("granted a x", "granted b y", "waiting a y", "released b y", "granted a y")
}

func watchPrefix(c *fixture) {
	w := c.watchFor(holdfast.WatchRequest{Prefix: "p/"})
	c.lock("a", "p", "p/x", "q/x", "P/x", "p/")
	c.unlock("a", "q/x", "p/")
	c.lock("b", "p/y")
	w.expects("granted a p/x", "granted a p/", "released a p/", "granted b p/y")
}

func watchUID(c *fixture) {
	w := c.watchFor(holdfast.WatchRequest{UID: "a"})
	both := c.watchFor(holdfast.WatchRequest{UID: "a", Prefix: "p/"})
	c.lock("b", "x")
	a := c.waits("a", "x", "p/x")
	c.lock("aa", "p/y")
	c.unlock("b", "x")
	a.granted()
	c.unlock("aa", "p/y")
	c.unlock("a", "x")
	c.unlock("a", "p/x")
	w.expects("waiting a x", "waiting a p/x", "granted a x", "granted a p/x", "released a x", "released a p/x")
	both.expects("waiting a p/x", "granted a p/x", "released a p/x")
}

func watchFromCall(c *fixture) {
	c.lock("a", "before")
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	events, err := c.home.Watch(ctx, holdfast.WatchRequest{Prefix: c.prefix})
	c.must(err, "watch")
	// This event occurs after Watch has returned, but before the iteration starts. It must not be
	// missed.
	c.lock("a", "after")
	for event, err := range events {
		c.must(err, "watch")
		if event.Key != c.name("after") {
			c.t.Fatalf("the first event after the call is %+v", event)
		}
		return
	}
	c.t.Fatal("there was no event")
}

func watchResumes(c *fixture) {
	w := c.watch()
	c.lock("a", "x")
	c.lock("a", "y")
	second := w.expects("granted a x", "granted a y")[1]
	c.unlock("a", "x")
	c.unlock("a", "y")
	w.expects("released a x", "released a y")
	w.ends()
	c.lock("b", "x")
	again := c.watchFor(holdfast.WatchRequest{After: second.ID})
	c.lock("b", "y")
	again.expects("released a x", "released a y", "granted b x", "granted b y")
}

func watchGap(c *fixture) {
	// Start a watcher on every service, because a service may keep no events until it has had a
	// watcher.
	var watchers []*watcher
	for range c.suite.target.Services {
		watchers = append(watchers, c.watch())
	}
	c.lock("a", "x")
	for _, w := range watchers {
		w.expects("granted a x")
	}
	w := c.watchFor(holdfast.WatchRequest{After: 1})
	event := w.next()
	for event.Type == holdfast.EventGap {
		event = w.next()
	}
	if event.Type != holdfast.EventGranted || event.Key != c.name("x") {
		// The watcher asked to resume after event 1. It may get a gap for events that the service
		// has dropped, but the grant of x is recent and must still be delivered.
		c.t.Fatalf("after event 1, the first event is %+v", event)
	}
}

func watchSame(c *fixture) {
	first, second := c.watch(), c.watch()
	var want []string
	for i := range 20 {
		key := fmt.Sprint("k", i)
		c.lock("a", key)
		c.unlock("a", key)
		want = append(want, "granted a "+key, "released a "+key)
	}
	one, two := first.expects(want...), second.expects(want...)
	for i := range one {
		if one[i] != two[i] {
			c.t.Fatalf("one watcher saw %+v, the other %+v", one[i], two[i])
		}
	}
}

func watchEnds(c *fixture) {
	w := c.watch()
	c.lock("a", "x")
	w.expects("granted a x")
	w.ends()

	silent := c.watch()
	silent.ends()
}

func watchBreak(c *fixture) {
	ctx, cancel := c.callContext()
	defer cancel()
	events, err := c.home.Watch(ctx, holdfast.WatchRequest{Prefix: c.prefix})
	c.must(err, "watch")
	c.lock("a", "x", "y", "z")
	var seen []string
	for event, err := range events {
		c.must(err, "watch")
		seen = append(seen, c.short(event.Key))
		if len(seen) == 2 {
			break
		}
	}
	equal(c, "seen", seen, []string{"x", "y"})
}

// watchUnread generates events while the watcher is not reading: more than any connection can
// buffer, and possibly more than the service retains.
func watchUnread(c *fixture) {
	const rounds = 36
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	// The timer is reset at each step, so it fires only if the case stops making progress.
	stalled := time.AfterFunc(timeout, cancel)
	defer stalled.Stop()
	events, err := c.home.Watch(ctx, holdfast.WatchRequest{Prefix: c.prefix})
	c.must(err, "watch")
	asks := make([]string, holdfast.MaxKeys)
	for i := range asks {
		asks[i] = fmt.Sprintf("k%d%s", i, strings.Repeat("-", 100))
	}
	for range rounds {
		c.lock("a", asks...)
		c.unlock("a", asks...)
		stalled.Reset(timeout)
	}
	c.lock("a", "last")
	seen, gap, last := 0, false, uint64(0)
	for event, err := range events {
		c.must(err, "watch, after %d events", seen)
		stalled.Reset(timeout)
		if event.ID <= last {
			c.t.Fatalf("event %d came after event %d", event.ID, last)
		}
		last = event.ID
		seen++
		gap = gap || event.Type == holdfast.EventGap
		if event.Key == c.name("last") {
			break
		}
	}
	if ctx.Err() != nil {
		c.t.Fatalf("no event arrived for %v after the first %d", timeout, seen)
	}
	if want := 2*rounds*len(asks) + 1; seen != want && !gap {
		c.t.Fatalf("of %d events %d were seen, without a gap", want, seen)
	}
}
