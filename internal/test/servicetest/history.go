package servicetest

import (
	"time"

	"holdfast"
)

// History reports past holds and waits.
var remembering = []testCase{
	{"the history has the last owners of a key, and how each hold ended", historyOfOwners},
	{"the history has the requests that gave up, and the refused deadlocks", historyOfRequests},
	{"the history has the requests that still wait", historyOfWaiting},
	{"the history has holds that last, and those before an upgrade", historyOfUpgrade},
	{"the time in queues counts by prefix", historyOfWaits},
}

// history polls the history that req selects, until the given function accepts the result. Polling
// is necessary because a follower may lag slightly. The case is skipped if the service has no
// history, or only a partial one.
func (c *fixture) history(what string, req holdfast.HistoryRequest, expected func(holdfast.History) bool) (h holdfast.History) {
	c.t.Helper()
	c.eventually(what, func() bool {
		ctx, cancel := c.callContext()
		defer cancel()
		var err error
		h, err = c.store().History(ctx, req, nil)
		if holdfast.ErrorCode(err) == holdfast.CodeNotFound {
			c.t.Skip("this service has no history")
		}
		c.must(err, "history")
		if h.Partial {
			c.t.Skip("this service has only a part of the history")
		}
		return expected(h)
	})
	return h
}

func (c *fixture) withHolds(n int) func(holdfast.History) bool {
	return func(h holdfast.History) bool { return len(h.Holds) == n && (n == 0 || h.Holds[0].End != "") }
}

func historyOfOwners(c *fixture) {
	began := time.Now().Add(-time.Millisecond)
	c.note("release 12").lock("a", "x")
	b := c.waits("b", "x")
	c.unlock("a", "x")
	b.granted()
	c.force("x")
	c.exp(shortly).lock("d", "x", "y")
	c.awaitFree("x")
	h := c.history("x has had three owners", holdfast.HistoryRequest{Key: c.name("x")}, c.withHolds(3))
	for i, want := range []struct {
		uid  string
		end  holdfast.End
		note string
	}{{"d", holdfast.EndExpired, ""}, {"b", holdfast.EndForced, ""}, {"a", holdfast.EndUnlocked, "release 12"}} {
		got := h.Holds[i]
		if c.short(got.UID) != want.uid || got.End != want.end || got.Note != want.note || got.Version != c.version(want.uid, "x") {
			c.t.Errorf("hold %d: got %+v, want %+v", i, got, want)
		}
		if got.Exp <= 0 || got.Newest < got.Version || i > 0 && h.Holds[i-1].Version <= got.Newest {
			c.t.Errorf("hold %d: got exp %v, and version %d as the newest at its end; then followed %+v", i, got.Exp, got.Newest, h.Holds[max(0, i-1)])
		}
		if got.From.Before(began) || got.Until.Before(got.From) || got.Until.After(time.Now()) {
			c.t.Errorf("hold %d lasted from %v to %v; the case began at %v", i, got.From, got.Until, began)
		}
	}
	if forced := h.Holds[1]; forced.Reason == "" {
		c.t.Errorf("the forced hold has no reason: %+v", forced)
	}
	page := c.history("a page", holdfast.HistoryRequest{Prefix: c.prefix, Limit: 2}, c.withHolds(2))
	rest := c.history("the next page", holdfast.HistoryRequest{Prefix: c.prefix, After: page.Next}, c.withHolds(2))
	if page.Next == "" || rest.Next != "" || c.short(rest.Holds[1].UID) != "a" {
		c.t.Errorf("pages: %+v, then %+v", page, rest)
	}
	c.history("b has had one hold", holdfast.HistoryRequest{Prefix: c.prefix, UID: c.name("b")}, c.withHolds(1))
	c.history("one hold had this note", holdfast.HistoryRequest{Prefix: c.prefix, Search: "RELEASE"}, c.withHolds(1))
	c.history("one hold was on y", holdfast.HistoryRequest{Search: c.name("y")}, c.withHolds(1))
}

func historyOfRequests(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	c.wait(shortly).start("d", "x").timesOut().by("x a")
	b := c.waits("b", "x")
	c.deadlock("a", "y")
	h := c.history("a request gave up, and one was refused", holdfast.HistoryRequest{Key: c.name("x")}, func(h holdfast.History) bool {
		return len(h.Abandoned) == 1 && len(h.Deadlocks) == 1
	})
	if gone := h.Abandoned[0]; c.short(gone.UID) != "d" || gone.Until.Sub(gone.From) < shortly/2 {
		c.t.Errorf("gave up: %+v, want d after %v", gone, shortly)
	}
	equal(c, "cycle", h.Deadlocks[0].Cycle, []holdfast.Link{{UID: c.name("a"), Key: c.name("y")}, {UID: c.name("b"), Key: c.name("x")}})
	c.unlock("a", "x")
	b.granted()
	h = c.history("b has waited for x", holdfast.HistoryRequest{Key: c.name("x")}, func(h holdfast.History) bool { return len(h.Holds) == 2 })
	if now := h.Holds[0]; c.short(now.UID) != "b" || now.End != "" || !now.Until.IsZero() || now.Waited > now.From.Sub(h.Holds[1].From) {
		c.t.Errorf("the present hold: %+v", now)
	}
}

func historyOfWaiting(c *fixture) {
	c.lock("a", "x")
	b := c.note("stuck").waits("b", "x")
	h := c.history("b waits", holdfast.HistoryRequest{Prefix: c.prefix}, func(h holdfast.History) bool { return len(h.Waiting) == 1 })
	if w := h.Waiting[0]; c.short(w.UID) != "b" || w.Key != c.name("x") || w.Note != "stuck" || !w.Until.IsZero() || w.From.After(time.Now()) {
		c.t.Errorf("waiting: %+v", w)
	}
	for what, at := range map[string]time.Time{"after b was queued": h.Waiting[0].From, "before": h.Waiting[0].From.Add(-time.Millisecond)} {
		then := c.history(what, holdfast.HistoryRequest{Key: c.name("x"), From: at, Until: at}, func(h holdfast.History) bool {
			return (len(h.Waiting) == 1) == (what != "before")
		})
		if len(then.Abandoned) > 0 {
			c.t.Errorf("%s: %+v", what, then)
		}
	}
	c.unlock("a", "x")
	b.granted()
	c.history("b does not wait any more", holdfast.HistoryRequest{Key: c.name("x")}, func(h holdfast.History) bool { return len(h.Waiting) == 0 })
}

func historyOfUpgrade(c *fixture) {
	c.lock("a", "x shared")
	c.lock("a", "x")
	h := c.history("x was upgraded", holdfast.HistoryRequest{Key: c.name("x")}, func(h holdfast.History) bool { return len(h.Holds) == 2 })
	if now, before := h.Holds[0], h.Holds[1]; now.Mode != holdfast.Exclusive || now.End != "" || before.Mode != holdfast.Shared || before.End != holdfast.EndUpgraded {
		c.t.Errorf("got %+v and %+v, want an exclusive hold that lasts, and an upgraded one", now, before)
	}
}

func historyOfWaits(c *fixture) {
	for _, key := range []string{"x", "y"} {
		c.lock("a", key)
		b := c.waits("b", key)
		<-time.After(shortly / 3)
		c.unlock("a", key)
		b.granted()
	}
	c.lock("a", "z")
	b := c.waits("b", "z")
	c.eventually("three requests have waited", func() bool {
		ctx, cancel := c.callContext()
		defer cancel()
		contention, err := c.store().Contention(ctx, time.Time{}, 0, nil)
		if holdfast.ErrorCode(err) == holdfast.CodeNotFound {
			c.t.Skip("this service has no history")
		}
		c.must(err, "contention")
		if contention.Partial {
			c.t.Skip("this service has only a part of the history")
		}
		for _, p := range contention.Prefixes {
			if p.Prefix == c.prefix {
				return p.Waits == 3 && p.Waited >= p.Longest && p.Longest >= shortly/4
			}
		}
		return false
	})
	c.unlock("a", "z")
	b.granted()
}
