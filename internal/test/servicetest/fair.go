package servicetest

import "fmt"

// Rule 3. A request is granted only if it conflicts with no holder and no earlier waiter for its
// keys. Earlier waiters count as if they were already granted. Conflicting requests are therefore
// served in arrival order, and none starves. A release wakes exactly the requests that it unblocks.
var fair = []testCase{
	{"waiters are granted in the order of their arrival", arrivalOrder},
	{"no request overtakes a waiter, even without a wait", noBarging},
	{"a waiter keeps later requests from the free keys that it asks for", waiterReservesFreeKeys},
	{"readers do not starve a writer", writerNotStarved},
	{"small requests do not starve a large one", largeNotStarved},
	{"an owner that asks again after its release is queued at the end", backAtTheEnd},
	{"requests without a conflict pass each other", noConflictPasses},
	{"a release wakes exactly the requests that it lets in", noHerd},
	{"one release under a full limit lets in one request", oneReleaseLetsInOne},
	{"a later request does not use up the limit of an earlier waiter", laterDoesNotFill},
	{"an earlier waiter counts against the limit of a later request", waiterCountsAsHolder},
	{"a waiter that already holds the key is counted once", coveredWaiterCountsOnce},
	{"a request for several keys is queued for each of them", manyQueues},
}

func arrivalOrder(c *fixture) {
	const n = 16
	c.lock("first", "x")
	var calls []*call
	var want []string
	for i := range n {
		want = append(want, fmt.Sprint("w", i))
		calls = append(calls, c.waits(want[i], "x"))
	}
	c.queue("x", want...)
	c.unlock("first", "x")
	last := c.version("first", "x")
	for i, w := range calls {
		w.granted()
		c.heldBy("x", want[i])
		c.queue("x", want[i+1:]...)
		for _, later := range calls[i+1:] {
			later.stillWaits()
		}
		if version := c.version(want[i], "x"); version <= last {
			c.t.Fatalf("%s was granted version %d after version %d", want[i], version, last)
		} else {
			last = version
		}
		c.unlock(want[i], "x")
	}
}

func noBarging(c *fixture) {
	c.lock("a", "x shared")
	b := c.waits("b", "x")
	// A shared request is compatible with the holder, but must not overtake the waiter b.
	c.rejected("c", "x shared").by("x b waiting")
	c.rejected("c", "x").by("x a shared", "x b waiting")
	d := c.waits("d", "x shared")
	c.rejected("c", "x shared").by("x b waiting")
	c.unlock("a", "x")
	b.granted()
	d.stillWaits()
	c.heldBy("x", "b")
	c.rejected("c", "x shared").by("x b")
	c.unlock("b", "x")
	d.granted()
	c.lock("c", "x shared")
}

func waiterReservesFreeKeys(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x", "y")
	c.heldBy("y")
	c.rejected("c", "y").by("y b waiting")
	c.rejected("c", "y shared").by("y b waiting")
	d := c.waits("d", "y")
	c.unlock("a", "x")
	b.granted()
	d.stillWaits()
	c.unlock("b", "y")
	d.granted()
	c.heldBy("x", "b")
}

func writerNotStarved(c *fixture) {
	c.lock("r1", "x shared")
	c.lock("r2", "x shared")
	w := c.waits("w", "x")
	r3 := c.waits("r3", "x shared")
	c.unlock("r1", "x")
	r4 := c.waits("r4", "x shared")
	w.stillWaits()
	c.heldBy("x", "r2 shared")
	c.unlock("r2", "x")
	w.granted()
	r3.stillWaits()
	r4.stillWaits()
	c.heldBy("x", "w")
	c.unlock("w", "x")
	r3.granted()
	r4.granted()
}

func largeNotStarved(c *fixture) {
	keys := []string{"k0", "k1", "k2", "k3"}
	for _, key := range keys {
		c.lock("small "+key, key)
	}
	large := c.waits("large", keys...)
	var after []*call
	for _, key := range keys {
		after = append(after, c.waits("later "+key, key))
		c.unlock("small "+key, key)
		if key != keys[len(keys)-1] {
			c.heldBy(key) // the key has no holder: it is reserved for the large request
		}
	}
	large.granted()
	for i, key := range keys {
		after[i].stillWaits()
		c.heldBy(key, "large")
	}
	c.unlock("large", keys...)
	for _, w := range after {
		w.granted()
	}
}

func backAtTheEnd(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	d := c.waits("d", "x")
	c.unlock("a", "x")
	b.granted()
	a := c.waits("a", "x")
	c.queue("x", "d", "a")
	c.unlock("b", "x")
	d.granted()
	a.stillWaits()
	c.unlock("d", "x")
	a.granted()
}

func noConflictPasses(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	w := c.waits("w", "x", "s shared")
	v := c.waits("v", "y")

	c.lock("c", "z")        // granted, because no waiter asks for z
	c.lock("d", "s shared") // granted, because the waiter w also asks for s in shared mode
	c.unlock("b", "y")      // v arrived after w, but does not conflict with it and is granted first
	v.granted()
	w.stillWaits()
	c.heldBy("y", "v")
	c.unlock("a", "x")
	w.granted()
	c.heldBy("s", "d shared", "w shared")
}

func noHerd(c *fixture) {
	c.lock("a", "x")
	r1 := c.waits("r1", "x shared")
	r2 := c.waits("r2", "x shared")
	r3 := c.waits("r3", "x shared")
	w := c.waits("w", "x")
	r4 := c.waits("r4", "x shared")
	c.unlock("a", "x")
	for _, r := range []*call{r1, r2, r3} {
		r.granted()
	}
	c.heldBy("x", "r1 shared", "r2 shared", "r3 shared")
	if c.version("r1", "x") >= c.version("r2", "x") || c.version("r2", "x") >= c.version("r3", "x") {
		c.t.Fatalf("the requests that one release let in got the versions %d, %d and %d, in the order of the queue",
			c.version("r1", "x"), c.version("r2", "x"), c.version("r3", "x"))
	}
	c.queue("x", "w", "r4 shared")
	w.stillWaits()
	r4.stillWaits()

	c.unlock("r1", "x")
	c.unlock("r3", "x")
	c.queue("x", "w", "r4 shared")
	c.unlock("r2", "x")
	w.granted()
	c.heldBy("x", "w")
	c.queue("x", "r4 shared")
	c.unlock("w", "x")
	r4.granted()
}

func oneReleaseLetsInOne(c *fixture) {
	c.lock("a", "x shared 2")
	c.lock("b", "x shared 2")
	var calls []*call
	for i := range 4 {
		calls = append(calls, c.waits(fmt.Sprint("w", i), "x shared 2"))
	}
	c.unlock("a", "x")
	calls[0].granted()
	c.heldBy("x", "b shared 2", "w0 shared 2")
	c.queue("x", "w1 shared 2", "w2 shared 2", "w3 shared 2")
	c.unlock("b", "x")
	calls[1].granted()
	c.queue("x", "w2 shared 2", "w3 shared 2")
	c.unlock("w1", "x")
	calls[2].granted()
	calls[3].stillWaits()
	c.heldBy("x", "w0 shared 2", "w2 shared 2")
}

func laterDoesNotFill(c *fixture) {
	c.lock("z", "y")
	c.lock("a", "x shared")
	w := c.waits("w", "x shared 2", "y")
	// The waiter w accepts at most 2 holders of x, including itself. If r were granted, a and r
	// would fill both places, and w would have to wait for one of them. So r is rejected.
	c.rejected("r", "x shared").by("x w shared waiting")
	v := c.waits("v", "p shared 3", "y")
	c.lock("r", "p shared") // granted, because the waiter v accepts 3 holders of p, so r does not block it
	c.unlock("z", "y")
	w.granted()
	// This time r is granted. The limit of 2 applied only when w itself was granted.
	c.lock("r", "x shared")
	v.stillWaits()
}

func waiterCountsAsHolder(c *fixture) {
	c.lock("z", "y")
	c.lock("a", "x shared")
	w := c.waits("w", "x shared", "y")
	c.rejected("r", "x shared 2").by("x w shared waiting")
	c.lock("r", "x shared 3")
	c.unlock("z", "y")
	w.granted()
	c.heldBy("x", "a shared", "r shared 3", "w shared")
}

func coveredWaiterCountsOnce(c *fixture) {
	c.lock("z", "y")
	c.lock("w", "x shared")
	w := c.waits("w", "x shared", "y")
	c.lock("r", "x shared 2")
	c.rejected("s", "x shared 2").by("x r shared", "x w shared")
	c.unlock("z", "y")
	w.granted()
	c.heldBy("x", "r shared 2", "w shared")
}

func manyQueues(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	w := c.waits("w", "x", "y")
	c.queue("x", "w")
	c.queue("y", "w")
	c.unlock("a", "x")
	w.stillWaits()
	c.heldBy("x")
	c.queue("x", "w")
	c.unlock("b", "y")
	w.granted()
	c.queue("x")
	c.queue("y")
}
