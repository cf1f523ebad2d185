package servicetest

import (
	"time"

	"holdfast"
)

// Rule 6. An unlock must match the uid, key and version of the hold. Any other token is ignored,
// and omitted from the response.
var exactUnlock = []testCase{
	{"the same uid, key and version release", unlockReleases},
	{"anything else releases nothing", unlockElseNothing},
	{"the exact ones among several tokens are released, in their order", unlockExactAmong},
	{"a token given twice is released once", unlockTwice},
	{"a token of an earlier hold releases nothing", unlockEarlier},
	{"a shared holder releases only its own hold", unlockShared},
	{"some of the keys of a grant may be released", unlockInPart},
	{"a waiter releases nothing", unlockByWaiter},
	{"a repeated unlock names what was unlocked before, and nothing that was lost", unlockRepeated},
}

func unlockReleases(c *fixture) {
	c.lock("a", "x")
	c.unlock("a", "x")
	c.free("x")
	c.lock("b", "x")
}

func unlockElseNothing(c *fixture) {
	c.lock("a", "x")
	c.lock("a", "y")
	c.lock("b", "z")
	x := c.token("a", "x")
	for _, wrong := range []struct {
		what, uid string
		token     holdfast.Token
	}{
		{"another uid", "b", x},
		{"a uid that holds nothing", "c", x},
		{"version 0", "a", holdfast.Token{Key: x.Key}},
		{"the next version", "a", holdfast.Token{Key: x.Key, Version: x.Version + 1}},
		{"the version before", "a", holdfast.Token{Key: x.Key, Version: x.Version - 1}},
		{"the largest version", "a", holdfast.Token{Key: x.Key, Version: holdfast.VersionEnd - 1}},
		{"the version of another key", "a", holdfast.Token{Key: x.Key, Version: c.version("a", "y")}},
		{"the version of another owner", "a", holdfast.Token{Key: x.Key, Version: c.version("b", "z")}},
		{"the key of another owner", "a", c.token("b", "z")},
		{"a free key", "a", holdfast.Token{Key: c.name("unheld"), Version: x.Version}},
		{"a key that begins the same", "a", holdfast.Token{Key: x.Key + "x", Version: x.Version}},
	} {
		equal(c, "unlocked with "+wrong.what, c.unlockTokens(wrong.uid, wrong.token), nil)
	}
	c.heldBy("x", "a")
	c.heldBy("y", "a")
	c.heldBy("z", "b")
	c.unlock("a", "x")
}

func unlockExactAmong(c *fixture) {
	c.lock("a", "x", "y", "z")
	c.lock("b", "p")
	stale := c.token("a", "y")
	stale.Version--
	got := c.unlockTokens("a", c.token("a", "z"), stale, c.token("b", "p"), c.token("a", "x"))
	equal(c, "unlocked", got, []string{"z", "x"})
	c.free("x", "z")
	c.heldBy("y", "a")
	c.heldBy("p", "b")
}

func unlockTwice(c *fixture) {
	c.lock("a", "x", "y")
	x := c.token("a", "x")
	equal(c, "unlocked", c.unlockTokens("a", x, c.token("a", "y"), x), []string{"x", "y"})
	equal(c, "unlocked again", c.unlockTokens("a", x), nil)
}

func unlockEarlier(c *fixture) {
	c.lock("a", "x")
	unlocked := c.token("a", "x")
	c.unlock("a", "x")
	c.lock("a", "x")
	forced := c.token("a", "x")
	equal(c, "released by force", c.force("x"), []string{"a"})
	sent := time.Now()
	c.exp(shortly).lock("a", "x")
	expired := c.token("a", "x")
	c.eventually("the hold ends", func() bool { return len(c.holders("x")) == 0 })
	c.notBefore(sent, shortly, time.Now())
	equal(c, "unlocked with nothing held", c.unlockTokens("a", unlocked, forced, expired), nil)
	c.lock("a", "x")
	equal(c, "unlocked with earlier tokens", c.unlockTokens("a", unlocked, forced, expired), nil)
	c.heldBy("x", "a")
}

func unlockShared(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	equal(c, "unlocked with another's token", c.unlockTokens("a", c.token("b", "x")), nil)
	c.unlock("a", "x")
	c.heldBy("x", "b shared")
}

func unlockInPart(c *fixture) {
	c.lock("a", "x", "y", "z")
	c.unlock("a", "y")
	c.heldBy("x", "a")
	c.free("y")
	c.heldBy("z", "a")
	c.lock("b", "y")
	c.unlock("a", "z", "x")
}

func unlockByWaiter(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	equal(c, "unlocked by a waiter", c.unlockTokens("b", c.token("a", "x"), holdfast.Token{Key: c.name("x")}), nil)
	c.heldBy("x", "a")
	c.queue("x", "b")
	b.stillWaits()
}

func unlockRepeated(c *fixture) {
	c.lock("a", "forced")
	sent := time.Now()
	c.exp(shortly).lock("a", "expired")
	equal(c, "released by force", c.force("forced"), []string{"a"})
	c.eventually("the hold ends", func() bool { return len(c.holders("expired")) == 0 })
	c.notBefore(sent, shortly, time.Now())
	lost := c.newest("a", "forced", "expired")

	forgotten := 0
	repeat := func(uid string, tokens []holdfast.Token, unlocked []string, returned ...holdfast.Token) {
		c.t.Helper()
		got := []holdfast.Token{{}} // overwritten by the response
		ctx, cancel := c.callContext()
		defer cancel()
		keys, err := c.service().Unlock(ctx, holdfast.UnlockRequest{UID: c.name(uid), Tokens: tokens, Returned: &got})
		c.must(err, "%s unlocks %v", uid, tokens)
		equal(c, "unlocked", keys, c.names(unlocked...))
		if len(got) < len(returned) {
			forgotten++
			return
		}
		equal(c, "unlocked before", got, returned)
	}
	c.lock("b", "p shared")
	// A service remembers only the most recently released tokens, and the unlocks of concurrent
	// cases can evict them. Allow a few attempts.
	for range 5 {
		forgotten = 0
		c.lock("a", "x", "y", "z")
		c.lock("a", "p shared")
		x, y, z, p := c.token("a", "x"), c.token("a", "y"), c.token("a", "z"), c.token("a", "p")
		repeat("a", []holdfast.Token{x}, []string{"x"})
		repeat("a", []holdfast.Token{x}, nil, x)
		repeat("a", append(lost[:2:2], x, y, p), []string{"y", "p"}, x)
		repeat("a", append(lost[:2:2], p, x, y), nil, p, x, y)
		// Owner b sends a's tokens. The response lists them neither as unlocked nor as released
		// earlier.
		repeat("b", []holdfast.Token{x, y, p}, nil)
		c.lock("a", "x")
		repeat("a", []holdfast.Token{x}, nil, x)
		c.heldBy("x", "a")
		c.heldBy("z", "a")
		repeat("a", []holdfast.Token{z}, []string{"z"})
		c.heldBy("p", "b shared")
		c.unlock("a", "x")
		if forgotten == 0 {
			return
		}
	}
	c.t.Errorf("%d repeated unlocks were not recognized", forgotten)
}
