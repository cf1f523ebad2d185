package servicetest

import "fmt"

// Rule 2. An exclusive hold conflicts with every other hold on its key, while shared holds are
// compatible with each other. A shared request with the limit n is granted only while fewer than n
// other owners share the key.
var compatible = []testCase{
	{"an exclusive hold excludes every other hold", exclusiveAlone},
	{"shared holds share", sharedTogether},
	{"a limit lets in that many owners and no more", limitReached},
	{"a limit counts every shared holder, whatever its own limit", limitCountsAll},
	{"a limit binds its own request, not later ones", limitBindsAsker},
	{"a limit does not count the owner's own hold", limitWithoutSelf},
	{"different keys are independent", keysAreFlat},
	{"different uids are different owners", uidsAreExact},
}

func exclusiveAlone(c *fixture) {
	c.lock("a", "x")
	c.rejected("b", "x").by("x a")
	c.rejected("b", "x shared").by("x a")
	c.rejected("b", "x shared 5").by("x a")

	c.lock("r1", "y shared")
	c.lock("r2", "y shared 3")
	c.rejected("b", "y").by("y r1 shared", "y r2 shared")
	c.unlock("r1", "y")
	c.rejected("b", "y").by("y r2 shared")
	c.unlock("r2", "y")
	c.lock("b", "y")
}

func sharedTogether(c *fixture) {
	for i := range 10 {
		c.lock(fmt.Sprint("r", i), "x shared")
	}
	c.heldBy("x", "r0 shared", "r1 shared", "r2 shared", "r3 shared", "r4 shared",
		"r5 shared", "r6 shared", "r7 shared", "r8 shared", "r9 shared")
}

func limitReached(c *fixture) {
	c.lock("a", "x shared 3")
	c.lock("b", "x shared 3")
	c.lock("c", "x shared 3")
	c.rejected("d", "x shared 3").by("x a shared", "x b shared", "x c shared")
	c.unlock("b", "x")
	c.lock("d", "x shared 3")
	c.rejected("b", "x shared 3").by("x a shared", "x c shared", "x d shared")
}

func limitCountsAll(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared 7")
	c.rejected("c", "x shared 2").by("x a shared", "x b shared")
	c.rejected("c", "x shared 1").by("x a shared", "x b shared")
	c.lock("c", "x shared 3")
}

func limitBindsAsker(c *fixture) {
	c.lock("a", "x shared 1")
	c.rejected("b", "x shared 1").by("x a shared")
	c.lock("b", "x shared")
	c.lock("c", "x shared 3")
	c.heldBy("x", "a shared 1", "b shared", "c shared 3")
}

func limitWithoutSelf(c *fixture) {
	c.lock("a", "x shared 1")
	version := c.version("a", "x")
	c.lock("a", "x shared 1")
	if c.version("a", "x") != version {
		c.t.Fatalf("a repeated request for a full key got version %d instead of %d", c.version("a", "x"), version)
	}
	c.heldBy("x", "a shared 1")
}

func keysAreFlat(c *fixture) {
	for i, key := range []string{"x", "X", "x/", "x/y", "x//y", "/x", "x.", "xx", "x%2Fy", "x*"} {
		uid := fmt.Sprint("a", i)
		c.lock(uid, key)
		c.heldBy(key, uid)
	}
}

func uidsAreExact(c *fixture) {
	c.lock("a", "x")
	for _, uid := range []string{"A", "a ", "aa", "a/", "á"} {
		c.rejected(uid, "x").by("x a")
		equal(c, "unlocked by "+uid, c.unlockTokens(uid, c.token("a", "x")), nil)
	}
	c.heldBy("x", "a")
}
