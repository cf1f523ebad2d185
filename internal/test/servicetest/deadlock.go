package servicetest

import "fmt"

// Rule 8. A request that would complete a cycle of owners, each waiting for a hold of the next,
// fails immediately with CodeDeadlock, and the error lists the cycle. An owner that neither holds
// nor waits for anything else cannot complete a cycle.
var deadlock = []testCase{
	{"two owners that wait for each other", cycleOfTwo},
	{"a cycle of three owners", func(c *fixture) { cycleOf(c, 3) }},
	{"a cycle of five owners", func(c *fixture) { cycleOf(c, 5) }},
	{"a cycle of twenty owners", func(c *fixture) { cycleOf(c, 20) }},
	{"a cycle through one key among several", cycleAmongMany},
	{"a cycle through one of several readers", cycleThroughReader},
	{"a cycle of readers that wait", cycleOfReaders},
	{"a full limit closes a cycle only if none of its holders can proceed", cycleThroughLimit},
	{"a request without a wait is refused as locked instead", noWaitNoDeadlock},
	{"an owner that holds nothing closes no cycle", newcomerNoDeadlock},
	{"a chain is no cycle", chainNoDeadlock},
	{"a waiter whose client has disconnected is no part of a cycle", disconnectedNoDeadlock},
	{"a deadlock changes nothing", deadlockChangesNothing},
	{"a release resolves the deadlock", deadlockResolved},
}

func cycleOfTwo(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	a := c.waits("a", "y")
	c.deadlock("b", "x").cycle("b x", "a y")
	a.stillWaits()
	c.unlock("b", "y")
	a.granted()
}

// cycleOf builds a cycle of n owners, each waiting for a hold of the next.
func cycleOf(c *fixture, n int) {
	var calls []*call
	var cycle []string
	for i := range n {
		c.lock(fmt.Sprint("a", i), fmt.Sprint("k", i))
	}
	for i := range n {
		key := fmt.Sprint("k", (i+1)%n)
		cycle = append(cycle, fmt.Sprintf("a%d %s", i, key))
		if i < n-1 {
			calls = append(calls, c.waits(fmt.Sprint("a", i), key))
		}
	}
	// The last request completes the cycle, so the reported cycle starts with its owner.
	last := fmt.Sprint("a", n-1)
	c.deadlock(last, "k0").cycle(append(cycle[n-1:], cycle[:n-1]...)...)
	c.unlock(last, fmt.Sprint("k", n-1))
	for i := n - 2; i >= 0; i-- {
		calls[i].granted()
		c.unlock(fmt.Sprint("a", i), fmt.Sprint("k", i+1), fmt.Sprint("k", i))
	}
}

func cycleAmongMany(c *fixture) {
	c.lock("a", "p", "x")
	c.lock("b", "y")
	c.lock("d", "q")
	a := c.waits("a", "r", "y")
	// The request of b is also blocked by d. But d is not waiting for anything, so it is not part
	// of the cycle.
	c.deadlock("b", "q", "x", "s").cycle("b x", "a y")
	c.free("s")
	c.queue("q")
	c.queue("x")
	c.unlock("b", "y")
	a.granted()
	c.unlock("d", "q")
	c.lock("b", "q", "s")
}

func cycleThroughReader(c *fixture) {
	c.lock("r1", "x shared")
	c.lock("r2", "x shared")
	c.lock("w", "y")
	r2 := c.waits("r2", "y")
	// w needs both readers to release x. r1 can do so, but r2 is waiting for w.
	c.deadlock("w", "x").cycle("w x", "r2 y")
	c.unlock("w", "y")
	r2.granted()
}

func cycleOfReaders(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "y shared")
	a := c.waits("a", "y")
	c.deadlock("b", "x").cycle("b x", "a y")
	c.lock("b", "x shared") // compatible, so no deadlock
	c.unlock("b", "y", "x")
	a.granted()
}

func cycleThroughLimit(c *fixture) {
	c.lock("p1", "s shared 2")
	c.lock("p2", "s shared 2")
	c.lock("a", "y", "z")
	p1 := c.waits("p1", "y")
	a := c.waits("a", "s shared 2") // no deadlock, because p2 can release its hold
	c.unlock("p2", "s")
	a.granted()
	c.unlock("a", "s")

	c.lock("p2", "s shared 2")
	p2 := c.waits("p2", "z")
	// Now both p1 and p2 are waiting for a, so neither can release its hold.
	r := c.deadlock("a", "s shared 2")
	if len(r.Cycle) != 2 || r.Cycle[0].UID != c.name("a") || r.Cycle[0].Key != c.name("s") {
		c.t.Fatalf("the cycle is %v", r.Cycle)
	}
	c.unlock("a", "y", "z")
	p1.granted()
	p2.granted()
}

func noWaitNoDeadlock(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	a := c.waits("a", "y")
	c.rejected("b", "x").by("x a")
	a.stillWaits()
}

func newcomerNoDeadlock(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	a := c.waits("a", "y")
	n := c.waits("n", "x", "y")
	m := c.waits("m", "y", "x")
	c.unlock("b", "y")
	a.granted()
	c.unlock("a", "x", "y")
	n.granted()
	c.unlock("n", "x", "y")
	m.granted()
}

func chainNoDeadlock(c *fixture) {
	c.lock("a", "k0")
	c.lock("b", "k1")
	c.lock("d", "k2")
	b := c.waits("b", "k0")
	d := c.waits("d", "k1")
	e := c.waits("e", "k2", "k0")
	c.unlock("a", "k0")
	b.granted()
	c.unlock("b", "k0", "k1")
	d.granted()
	c.unlock("d", "k1", "k2")
	e.granted()
}

func disconnectedNoDeadlock(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	c.waits("a", "y").disconnects()
	c.eventually("a has left the queue", func() bool { return len(c.waiters("y")) == 0 })
	b := c.waits("b", "x")
	c.unlock("a", "x")
	b.granted()
}

func deadlockChangesNothing(c *fixture) {
	c.note("mine").lock("a", "x")
	c.note("mine").lock("b", "y", "p shared")
	a := c.waits("a", "y")
	n := c.waits("n", "x")
	c.note("new").deadlock("b", "z", "p", "x").cycle("b x", "a y")
	a.stillWaits()
	n.stillWaits()
	c.free("z")
	c.heldBy("x", "a")
	c.heldBy("y", "b")
	c.heldBy("p", "b shared")
	c.queue("x", "n")
	c.queue("y", "a")
	c.queue("p")
	if h := c.holder("p", "b"); h.Version != c.version("b", "p") || h.Note != "mine" {
		c.t.Fatalf("the refused request changed b's hold to %+v", h)
	}
}

func deadlockResolved(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	a := c.waits("a", "y")
	c.deadlock("b", "x").cycle("b x", "a y")
	// Once b releases y, a is no longer waiting, so b can wait for a's hold on x without a
	// deadlock.
	c.unlock("b", "y")
	a.granted()
	b := c.waits("b", "x")
	c.unlock("a", "x")
	b.granted()
}
