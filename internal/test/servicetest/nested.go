package servicetest

import "time"

// Nested locks. A request can name the owners of the holds that it is nested inside. These outer
// owners count as waiting for as long as the request waits. This affects deadlock detection (rule
// 8), and which waiters the request may skip (see passing.go). For all other purposes, the outer
// owners are unrelated to the request's owner.
var nested = []testCase{
	{"nested locks in opposite orders are refused", nestedOppositeOrders},
	{"the cycle may begin at any of the outer holds", nestedCycleOfThree},
	{"two jobs that each need a second place are refused", nestedPlaces},
	{"a request passes over a waiter for its outer hold", passesOuterWaiter},
	{"so does a queued request when its key is released", passesOuterWaiterInQueue},
	{"so does a queued request when a waiter begins to wait for its outer hold", passesAfterOuterGrant},
	{"so does a queued request when another nested request makes a waiter wait for its outer hold", passesAfterNestedRequest},
	{"so does a queued request when the path to its outer hold leads past its own position", passesAlongPathThroughOwnPosition},
	{"a request that lets an earlier one in, and so itself, is granted", letsItselfIn},
	{"a request for a key of its outer hold waits", waitsForOuterHold},
	{"a request inside another owner's hold needs its own hold", outerHoldIsAnotherOwner},
}

func nestedOppositeOrders(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	a := c.within("a").waits("a2", "y")
	c.within("b").deadlock("b2", "x").cycle("b x", "a y")
	c.within("b").rejected("b2", "x").by("x a")
	a.stillWaits()
	c.unlock("b", "y")
	a.granted()
}

func nestedCycleOfThree(c *fixture) {
	c.lock("a", "x")
	c.lock("a2", "p")
	c.lock("b", "y")
	c.lock("d", "z")
	a := c.within("a", "a2").waits("a3", "y")
	b := c.within("b").waits("b2", "z")
	c.within("d").deadlock("d2", "p").cycle("d p", "a2 y", "b z")
	c.unlock("d", "z")
	b.granted()
	c.unlock("b", "y")
	a.granted()
}

func nestedPlaces(c *fixture) {
	c.lock("a", "s shared 2")
	c.lock("b", "s shared 2")
	a := c.within("a").waits("a2", "s shared 2") // not a deadlock: the other holder, b, can still release s
	c.within("b").deadlock("b2", "s shared 2").cycle("b s", "a s")
	c.unlock("b", "s")
	a.granted()
}

func passesOuterWaiter(c *fixture) {
	c.lock("a", "x")
	v := c.waits("v", "x", "y")
	c.rejected("d", "y").by("y v waiting")
	c.within("a").lock("a2", "y")
	c.unlock("a2", "y")
	v.stillWaits()
	c.unlock("a", "x")
	v.granted()
}

func passesOuterWaiterInQueue(c *fixture) {
	c.lock("a", "x")
	c.lock("d", "y")
	v := c.waits("v", "x", "y")
	a := c.within("a").waits("a2", "y")
	c.unlock("d", "y")
	a.granted()
	v.stillWaits()
	c.unlock("a2", "y")
	c.unlock("a", "x")
	v.granted()
}

func passesAfterOuterGrant(c *fixture) {
	c.lock("d", "x")
	outer := c.waits("a", "x")
	v := c.waits("v", "x", "y")
	// The nested request of a2 may skip only waiters that wait for a hold of its outer owner, a.
	// But a does not hold x yet, so a2 has to queue behind v.
	a := c.within("a").waits("a2", "y")
	c.unlock("d", "x")
	outer.granted()
	a.granted()
	v.stillWaits()
	c.unlock("a2", "y")
	c.unlock("a", "x")
	v.granted()
}

func passesAfterNestedRequest(c *fixture) {
	c.lock("a", "x")
	c.lock("b", "y")
	v := c.waits("v", "x", "z")
	b := c.within("b").waits("b2", "z") // b2 queues behind v, which waits for a's hold on x
	// With a2 queued for y, owner a waits for b. Since v waits for a, v now waits for b indirectly,
	// and b2 may skip v.
	a := c.within("a").waits("a2", "y")
	b.granted()
	c.unlock("b2", "z")
	c.unlock("b", "y")
	a.granted()
	c.unlock("a", "x")
	v.granted()
}

// passesAlongPathThroughOwnPosition checks that a nested request may skip a waiter that waits for
// the outer hold only indirectly. The request of "inner" is nested inside the hold of "outer", and
// is queued behind the owners v and y:
//
//   - y waits for outer's hold directly.
//   - v waits for a hold of owner x.
//   - x is queued behind y, and also behind inner itself.
//
// So v waits for outer too, through x and y, and inner may skip both v and y.
func passesAlongPathThroughOwnPosition(c *fixture) {
	c.lock("outer", "o")
	c.lock("x", "x")
	c.lock("z", "z")
	y := c.waits("y", "o", "b")
	v := c.waits("v", "x", "a")
	inner := c.within("outer").waits("inner", "a", "b")
	c.waits("x", "z", "b")
	inner.granted()
	y.stillWaits()
	v.stillWaits()
}

// letsItselfIn checks that a request is granted if queuing it removes its own conflict:
//
//  1. The upgrade request of owner d conflicts with earlier waiters, so it is queued.
//  2. As a result, another waiting request of d may skip those waiters (the exception to rule 3),
//     and is granted.
//  3. That grant unblocks the upgrade.
func letsItselfIn(c *fixture) {
	c.lock("b", "x shared 2")
	c.waits("d", "x")
	c.lock("d", "y shared")
	c.waits("e", "y shared 2", "x")
	inner := c.within("e").waits("d", "x shared")
	c.waits("e", "y")
	upgrade := c.wait(time.Hour).start("d", "y")
	inner.granted()
	upgrade.granted()
}

func waitsForOuterHold(c *fixture) {
	c.lock("a", "x")
	// A nested request that waits for its own outer hold is not rejected as a deadlock. It may come
	// from a background process that owner a has started, in which case a can still unlock.
	a := c.within("a").waits("a2", "x")
	c.unlock("a", "x")
	a.granted()
}

func outerHoldIsAnotherOwner(c *fixture) {
	c.lock("a", "x")
	c.within("a").rejected("a2", "x").by("x a")
	c.within("a").rejected("a2", "x shared").by("x a")
	c.within("a").lock("a2", "y")
	equal(c, "unlocked by a", c.unlockTokens("a", c.newest("a2", "y")...), nil)
	c.unlock("a", "x")
	c.heldBy("y", "a2")
}
