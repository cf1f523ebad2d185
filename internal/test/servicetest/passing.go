package servicetest

// The exception to rule 3. A request may skip a waiter that is waiting, directly or indirectly, for
// a hold of the request's own owner. That waiter cannot be granted before the owner releases its
// hold. If the request had to queue behind it, the queue order alone would cause a deadlock.
var passing = []testCase{
	{"a waiter for a hold of this owner is passed over", passesOwnWaiter},
	{"so is a waiter for a holder that waits for this owner", passesThroughHolder},
	{"so is a waiter that is queued behind a waiter for this owner", passesThroughQueue},
	{"so is a waiter that waits for this owner through several others", passesThroughMany},
	{"a waiter for another owner blocks", otherWaitersBlock},
	{"a waiter that is only queued behind this owner blocks", queuedBehindBlocks},
	{"a queued request passes too", passesInQueue},
	{"readers and requests with a limit pass too", passesShared},
	{"other owners do not pass", othersDoNotPass},
}

func passesOwnWaiter(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x", "y")
	c.rejected("c", "y").by("y b waiting")
	c.lock("a", "y")
	b.stillWaits()
	c.unlock("a", "x", "y")
	b.granted()
}

func passesThroughHolder(c *fixture) {
	c.lock("a", "x")
	c.lock("m", "z")
	m := c.waits("m", "x")
	b := c.waits("b", "z", "y") // b waits for m, which waits for a
	c.lock("a", "y")
	c.unlock("a", "x", "y")
	m.granted()
	c.unlock("m", "z")
	b.granted()
}

func passesThroughQueue(c *fixture) {
	c.lock("a", "x")
	m := c.waits("m", "x", "z")
	b := c.waits("b", "z", "y") // z is free, but b has to wait because m is ahead in its queue
	c.heldBy("z")
	c.lock("a", "y")
	c.unlock("a", "x", "y")
	m.granted()
	b.stillWaits()
	c.unlock("m", "z")
	b.granted()
}

func passesThroughMany(c *fixture) {
	c.lock("a", "x")
	c.lock("m", "k1")
	m := c.waits("m", "x")
	n := c.waits("n", "k1", "k2") // n waits for m's hold on k1
	o := c.waits("o", "k2", "k3") // o is queued behind n for k2
	p := c.waits("p", "k3", "y")  // p is queued behind o for k3
	c.lock("a", "y")
	c.unlock("a", "x", "y")
	m.granted()
	c.unlock("m", "k1")
	n.granted()
	c.unlock("n", "k2")
	o.granted()
	c.unlock("o", "k3")
	p.granted()
}

func otherWaitersBlock(c *fixture) {
	c.lock("a", "x")
	c.lock("d", "z")
	b := c.waits("b", "z", "y") // b waits for d, which does not wait for a
	c.rejected("a", "y").by("y b waiting")
	a := c.waits("a", "y")
	c.unlock("d", "z")
	b.granted()
	a.stillWaits()
	c.unlock("b", "y", "z")
	a.granted()
}

func queuedBehindBlocks(c *fixture) {
	c.lock("z", "p")
	c.lock("a", "h")
	w := c.waits("w", "h")      // waits for a hold of a
	a := c.waits("a", "p", "q") // a waits for p, and so is also first in the queue for q
	b := c.waits("b", "q", "y") // b is queued behind a for q, but waits for no hold of a
	c.rejected("a", "y").by("y b waiting")
	c.unlock("z", "p")
	a.granted()
	// Now that a holds q, b waits for a hold of a, so a may skip b.
	c.lock("a", "y")
	c.unlock("a", "y", "q")
	b.granted()
	w.stillWaits()
}

func passesInQueue(c *fixture) {
	c.lock("a", "x")
	c.lock("d", "y")
	b := c.waits("b", "x", "y")
	a := c.waits("a", "y")
	c.queue("y", "b", "a")
	c.unlock("d", "y")
	a.granted()
	b.stillWaits()
	c.heldBy("y", "a")
	c.unlock("a", "x", "y")
	b.granted()
}

func passesShared(c *fixture) {
	c.lock("a", "x shared")
	b := c.waits("b", "x", "y shared 1")
	c.rejected("c", "y shared").by("y b shared waiting")
	c.lock("a", "y shared")
	c.unlock("a", "x")
	b.stillWaits()
	c.unlock("a", "y")
	b.granted()
}

func othersDoNotPass(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x", "y")
	d := c.waits("d", "y")
	a := c.lock("a", "y")
	c.queue("y", "b", "d")
	equal(c, "unlocked by a", c.unlockTokens("a", a.Tokens...), []string{"y"})
	b.stillWaits()
	d.stillWaits()
	c.heldBy("y")
	c.unlock("a", "x")
	b.granted()
	d.stillWaits()
	c.unlock("b", "y")
	d.granted()
}
