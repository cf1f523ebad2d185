package servicetest

import "holdfast"

// Rule 1. A request locks either all of its keys atomically or none of them.
var allOrNothing = []testCase{
	{"one request locks all its keys", lockAll},
	{"a request that cannot have all its keys holds none", refusedHoldsNone},
	{"a queued request holds none of its keys, then all", waitingHoldsNone},
	{"a request whose wait expires holds none of its keys", timedOutHoldsNone},
	{"a request whose client disconnects holds none of its keys", disconnectedHoldsNone},
	{"one request may ask for each key in its own mode", modesMixed},
	{"a key that is asked for twice is one key", twiceIsOnce},
	{"tokens are in the order of the request", tokensInOrder},
}

func lockAll(c *fixture) {
	c.lock("a", "x", "y", "z")
	for _, key := range []string{"x", "y", "z"} {
		c.heldBy(key, "a")
		c.rejected("b", key).by(key + " a")
	}
	c.unlock("a", "x", "y", "z")
	c.free("x", "y", "z")
}

func refusedHoldsNone(c *fixture) {
	c.lock("a", "y")
	c.rejected("b", "x", "y", "z").by("y a")
	c.free("x", "z")
	c.lock("c", "x", "z")
}

func waitingHoldsNone(c *fixture) {
	c.lock("a", "y")
	b := c.waits("b", "x", "y", "z")
	c.heldBy("x")
	c.heldBy("y", "a")
	c.heldBy("z")
	c.unlock("a", "y")
	b.granted()
	for _, key := range []string{"x", "y", "z"} {
		c.heldBy(key, "b")
		c.queue(key)
	}
}

func timedOutHoldsNone(c *fixture) {
	c.lock("a", "y")
	c.wait(shortly).start("b", "x", "y", "z").timesOut().by("y a")
	c.free("x", "z")
	c.queue("y")
	c.unlock("a", "y")
	c.free("y")
}

func disconnectedHoldsNone(c *fixture) {
	c.lock("a", "y")
	b := c.waits("b", "x", "y", "z")
	b.disconnects()
	c.eventually("b has left the queue", func() bool { return len(c.waiters("y")) == 0 })
	c.free("x", "z")
	c.unlock("a", "y")
	c.free("y")
}

func modesMixed(c *fixture) {
	c.lock("a", "x shared", "y", "z shared 2")
	c.heldBy("x", "a shared")
	c.heldBy("y", "a")
	c.heldBy("z", "a shared 2")

	// Each key has its own mode: a's exclusive hold on y blocks this request, but its shared hold
	// on x does not.
	c.rejected("b", "x shared", "y shared").by("y a")
	c.heldBy("x", "a shared")

	c.lock("b", "x shared", "z shared 2")
	c.rejected("c", "z shared 2", "x shared").by("z a shared", "z b shared")
	c.unlock("a", "y", "z")
	c.lock("c", "z shared 2", "x shared", "y")
}

func twiceIsOnce(c *fixture) {
	grant := c.lock("a", "x", "y", "x")
	if len(grant.Tokens) != 2 {
		c.t.Fatalf("two keys, one of them asked for twice, gave %v", grant.Tokens)
	}
	c.lock("a", "z shared 2", "z shared 2")
	c.unlock("a", "x", "y", "z")
	c.free("x", "y", "z")
}

// tokensInOrder has no assertion of its own: checkGrant checks the token order of every grant.
func tokensInOrder(c *fixture) {
	c.lock("a", "z", "x", "y")
	c.lock("b", "k9", "k10", "k1")
	holder := c.waits("c", "y", "k1", "x")
	ctx, cancel := c.callContext()
	defer cancel()
	for uid, keys := range map[string][]string{"a": {"y", "z", "x"}, "b": {"k1", "k9", "k10"}} {
		req := holdfast.UnlockRequest{UID: c.name(uid)}
		for _, key := range keys {
			req.Tokens = append(req.Tokens, c.token(uid, key))
		}
		released, err := c.service().Unlock(ctx, req)
		c.must(err, "%s unlocks", uid)
		equal(c, "unlocked by "+uid, released, c.names(keys...))
	}
	holder.granted()
}
