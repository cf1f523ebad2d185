package servicetest

import (
	"time"

	"holdfast"
)

// Extend renews the TTL of the holds that the tokens name, or of all holds of the uid if there are
// no tokens. It never shortens a TTL.
var extending = []testCase{
	{"the holds that the tokens name are extended", extendTokens},
	{"without tokens all holds of the uid are extended", extendAll},
	{"an empty list of tokens extends nothing", extendEmpty},
	{"a token that names no hold is lost", extendLost},
	{"an extension never shortens a hold", extendNeverShortens},
	{"without an exp the extension is for a second", extendDefaultExp},
	{"nothing else of the hold changes", extendNothingElse},
	{"an owner that holds nothing extends nothing", extendNothing},
	{"a waiter does not prevent an extension", extendPastWaiters},
	{"a shared hold is extended only by its own owner", extendShared},
}

// expBetween expects the remaining TTL of a hold to be in the range (min, max].
func (c *fixture) expBetween(key, uid string, min, max time.Duration) {
	c.t.Helper()
	if left := c.holder(key, uid).Exp; left <= min || left > max {
		c.t.Fatalf("%s holds %s for another %v; want more than %v and at most %v", uid, key, left, min, max)
	}
}

func extendTokens(c *fixture) {
	c.lock("a", "x", "y", "z")
	extension := c.exp(time.Hour).extend("a", c.newest("a", "z", "x")...)
	equal(c, "extended", extension.Tokens, c.newest("a", "z", "x"))
	equal(c, "lost", extension.Lost, nil)
	if extension.Exp <= time.Minute || extension.Exp > time.Hour {
		c.t.Fatalf("extended to an hour; %v left", extension.Exp)
	}
	c.expBetween("x", "a", time.Minute, time.Hour)
	c.expBetween("z", "a", time.Minute, time.Hour)
	c.expBetween("y", "a", 0, time.Minute)
}

func extendAll(c *fixture) {
	c.lock("a", "z shared")
	c.lock("a", "x")
	c.lock("a", "y shared 3")
	c.lock("b", "z shared", "p")
	extension := c.exp(time.Hour).extend("a")
	equal(c, "extended", extension.Tokens, c.newest("a", "x", "y", "z"))
	equal(c, "lost", extension.Lost, nil)
	for _, key := range []string{"x", "y", "z"} {
		c.expBetween(key, "a", time.Minute, time.Hour)
	}
	c.expBetween("z", "b", 0, time.Minute)
	c.expBetween("p", "b", 0, time.Minute)
}

// extendEmpty sends an empty, non-nil list of tokens, like a client that has nothing to renew.
func extendEmpty(c *fixture) {
	c.lock("a", "x")
	ctx, cancel := c.callContext()
	defer cancel()
	extension, err := c.service().Extend(ctx, holdfast.ExtendRequest{
		UID: c.name("a"), Tokens: []holdfast.Token{}, Exp: time.Hour,
	})
	c.must(err, "extend with an empty list of tokens")
	if len(extension.Tokens) > 0 || len(extension.Lost) > 0 || extension.Exp != 0 {
		c.t.Fatalf("an empty list of tokens extended %+v", extension)
	}
	c.expBetween("x", "a", 0, time.Minute)
}

func extendLost(c *fixture) {
	c.lock("a", "x", "y")
	c.lock("b", "z")
	y := c.token("a", "y")
	c.unlock("a", "y")
	other := holdfast.Token{Key: c.name("x"), Version: c.version("a", "x") + 1}
	unheld := holdfast.Token{Key: c.name("unheld"), Version: 1}
	extension := c.extend("a", y, c.token("a", "x"), c.token("b", "z"), other, unheld)
	equal(c, "extended", extension.Tokens, c.newest("a", "x"))
	equal(c, "lost", extension.Lost, []holdfast.Token{y, c.token("b", "z"), other, unheld})
	c.free("y", "unheld") // an extension does not restore a lost hold

	equal(c, "released by force", c.force("x"), []string{"a"})
	extension = c.extend("a", c.token("a", "x"))
	equal(c, "extended", extension.Tokens, nil)
	equal(c, "lost", extension.Lost, c.newest("a", "x"))
	if extension.Exp != 0 {
		c.t.Fatalf("nothing was extended, but %v is left", extension.Exp)
	}
}

func extendNeverShortens(c *fixture) {
	c.exp(time.Hour).lock("a", "x")
	for _, extension := range []holdfast.Extension{
		c.exp(time.Millisecond).extend("a", c.token("a", "x")),
		c.exp(time.Second).extend("a"),
	} {
		equal(c, "extended", extension.Tokens, c.newest("a", "x"))
		if extension.Exp <= time.Minute || extension.Exp > time.Hour {
			c.t.Fatalf("a hold of an hour, extended by less, has %v left", extension.Exp)
		}
	}
	c.expBetween("x", "a", time.Minute, time.Hour)
}

func extendDefaultExp(c *fixture) {
	sent := time.Now()
	c.exp(500*time.Millisecond).lock("a", "x")
	b := c.start("b", "x")
	second := time.Now()
	exp := holdfast.DefaultExp
	if extension := c.exp(0).extend("a"); len(extension.Tokens) == 0 {
		// The hold expired before the extension, which can happen on a very busy machine. Check the
		// original TTL instead.
		second, exp = sent, 500*time.Millisecond
	}
	b.granted()
	c.notBefore(second, exp, b.returnedAt)
}

func extendNothingElse(c *fixture) {
	c.note("mine").lock("a", "x shared 3")
	c.lock("b", "x shared")
	c.exp(time.Hour).extend("a")
	h := c.holder("x", "a")
	if h.Version != c.version("a", "x") || h.Note != "mine" {
		c.t.Fatalf("extended, the hold became %+v", h)
	}
	c.heldBy("x", "a shared 3", "b shared")
	c.unlock("a", "x")
}

func extendNothing(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	for _, uid := range []string{"b", "c"} {
		extension := c.extend(uid)
		if len(extension.Tokens) > 0 || len(extension.Lost) > 0 || extension.Exp != 0 {
			c.t.Fatalf("%s holds nothing, but extended %+v", uid, extension)
		}
	}
	b.stillWaits()
}

func extendPastWaiters(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	equal(c, "extended", c.exp(time.Hour).extend("a").Tokens, c.newest("a", "x"))
	b.stillWaits()
	c.queue("x", "b")
	c.unlock("a", "x")
	b.granted()
}

func extendShared(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	extension := c.exp(time.Hour).extend("b", c.token("a", "x"), c.token("b", "x"))
	equal(c, "extended", extension.Tokens, c.newest("b", "x"))
	equal(c, "lost", extension.Lost, c.newest("a", "x"))
	c.expBetween("x", "a", 0, time.Minute)
	c.expBetween("x", "b", time.Minute, time.Hour)
}
