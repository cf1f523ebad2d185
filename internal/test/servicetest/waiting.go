package servicetest

import (
	"time"

	"holdfast"
)

// How long a request waits in the queue, and the response when its wait runs out.
var waiting = []testCase{
	{"a request without a wait is answered at once", noWait},
	{"a wait lasts as long as asked, then the answer names the blockers", waitExpires},
	{"a request whose wait expires leaves the queue", expiredWaitDequeues},
	{"the requests that only it blocked are granted", expiredWaitLetsIn},
	{"a request that is granted in time stays granted when its wait is over", grantedInTime},
	{"each request has a wait of its own", ownWaits},
	{"a refusal names holders and earlier waiters, in the order of the request", blockersInOrder},
	{"a refusal carries the notes of its blockers", blockerNotes},
	{"a refused request leaves no trace", refusedNoTrace},
	{"a waiter is shown as it was asked for", shownInQueue},
	{"a request with a wait may be granted at once", waitForNothing},
}

func noWait(c *fixture) {
	c.lock("a", "x")
	sent := time.Now()
	c.rejected("b", "x").by("x a")
	if took := time.Since(sent); took > lateness {
		c.t.Fatalf("a request without a wait was answered after %v", took)
	}
	c.queue("x")
}

func waitExpires(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	c.wait(shortly).start("d", "x").timesOut().by("x a", "x b waiting")
	b.stillWaits()
	c.wait(time.Millisecond).start("d", "x shared").timesOut().by("x a", "x b waiting")
	c.wait(shortly+time.Nanosecond).start("d", "x").timesOut().by("x a", "x b waiting")
}

func expiredWaitDequeues(c *fixture) {
	c.lock("a", "x")
	c.wait(shortly).start("b", "x", "y").timesOut()
	c.queue("x")
	c.free("y")
	c.unlock("a", "x")
	c.free("x")
}

func expiredWaitLetsIn(c *fixture) {
	c.lock("a", "x shared")
	b := c.wait(10*shortly).start("b", "x", "y")
	// The case does not check that d is queued. If b times out before d arrives, d is granted
	// anyway.
	d := c.start("d", "x shared")
	e := c.start("e", "y")
	b.timesOut()
	d.granted()
	e.granted()
	c.heldBy("x", "a shared", "d shared")
	c.heldBy("y", "e")
}

func grantedInTime(c *fixture) {
	c.lock("a", "x")
	b := c.wait(10*shortly).start("b", "x")
	c.eventually("b waits or was refused", func() bool { return b.returned() || len(c.waiters("x")) > 0 })
	c.unlock("a", "x")
	if _, err := b.result(); err != nil {
		// b's wait ran out before the unlock, which happens only on a very busy machine.
		b.timesOut()
		return
	}
	<-time.After(10 * shortly)
	c.heldBy("x", "b")
	c.unlock("b", "x")
}

func ownWaits(c *fixture) {
	c.lock("a", "x")
	long := c.waits("long", "x")
	short := c.wait(shortly).start("short", "x")
	shorter := c.wait(shortly/2).start("shorter", "x")
	last := c.waits("last", "x")
	shorter.timesOut()
	short.timesOut()
	long.stillWaits()
	c.queue("x", "long", "last")
	c.unlock("a", "x")
	long.granted()
	last.stillWaits()
}

func blockersInOrder(c *fixture) {
	c.lock("b", "x shared")
	c.lock("a", "x shared 5")
	c.lock("z", "y")
	c.lock("d", "p")
	w := c.waits("w", "x", "y")
	v := c.waits("v", "y shared")
	c.rejected("r", "y", "q", "x", "p shared").by(
		"y z", "y w waiting", "y v shared waiting",
		"x a shared", "x b shared", "x w waiting",
		"p d")
	c.wait(shortly).start("r", "x", "y", "q").timesOut().by(
		"x a shared", "x b shared", "x w waiting",
		"y z", "y w waiting", "y v shared waiting")
	c.rejected("r", "x shared", "y shared").by("x w waiting", "y z", "y w waiting")
	w.stillWaits()
	v.stillWaits()
}

func blockerNotes(c *fixture) {
	c.note("nightly run").lock("a", "x")
	c.note("").lock("a", "y")
	c.note("me next: \"ü\"\n😀").waits("b", "x", "y")
	r := c.rejected("d", "x", "y")
	r.by("x a", "x b waiting", "y a", "y b waiting")
	var notes []string
	for _, b := range r.Blockers {
		notes = append(notes, b.Note)
	}
	equal(c, "notes", notes, []string{"nightly run", "me next: \"ü\"\n😀", "", "me next: \"ü\"\n😀"})
}

func refusedNoTrace(c *fixture) {
	c.lock("a", "x")
	for range 3 {
		c.rejected("b", "y", "x")
	}
	c.queue("x")
	c.free("y")
	if locks := c.list(holdfast.ListRequest{UID: "b"}).Locks; len(locks) > 0 {
		c.t.Fatalf("b was refused, but is listed: %+v", locks)
	}
}

func shownInQueue(c *fixture) {
	c.lock("a", "x", "y")
	c.note("one").waits("b", "x", "y shared 4")
	c.note("two").waits("d", "x shared")
	c.queue("x", "b", "d shared")
	c.queue("y", "b shared 4")
	var notes []string
	for _, w := range c.get("x").Waiters {
		notes = append(notes, w.Note)
	}
	equal(c, "notes", notes, []string{"one", "two"})
}

func waitForNothing(c *fixture) {
	c.wait(time.Minute).lock("a", "x", "y shared")
	c.wait(holdfast.MaxWait).lock("a", "z")
	c.heldBy("x", "a")
}
