package servicetest

import (
	"time"

	"holdfast"
)

// Force releases all holds on a key, and the next waiters are granted.
var forcing = []testCase{
	{"all holds on the key are released, in the order of uid", forceAll},
	{"the next waiter is granted", forceGrantsNext},
	{"a repeated force up to a version does not release the next owner", forceUpToVersion},
	{"the owner's other holds stay", forceKeepsOthers},
	{"only the hold of one owner is released", forceOneOwner},
	{"a hold that was extended since it was seen stays", forceKeepsExtended},
	{"a forced hold is lost to its owner", forcedIsLost},
	{"a free key releases nothing", forceFree},
	{"waiters stay queued", forceKeepsQueue},
	{"an upgrade whose shared hold was forced still waits", forceUpgrading},
}

func forceAll(c *fixture) {
	for _, uid := range []string{"d", "b", "a"} {
		c.lock(uid, "x shared")
	}
	equal(c, "released by force", c.force("x"), []string{"a", "b", "d"})
	c.free("x")
	c.lock("a", "y")
	equal(c, "released by force", c.force("y"), []string{"a"})
	c.free("y")
}

func forceGrantsNext(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	d := c.waits("d", "x")
	equal(c, "released by force", c.force("x"), []string{"a"})
	b.granted()
	d.stillWaits()
	c.heldBy("x", "b")
	c.queue("x", "d")
	equal(c, "released by force", c.force("x"), []string{"b"})
	d.granted()
	c.heldBy("x", "d")
}

func forceUpToVersion(c *fixture) {
	for _, uid := range []string{"a", "b"} {
		c.lock(uid, "x shared")
	}
	d := c.waits("d", "x")
	seen := max(c.version("a", "x"), c.version("b", "x"))
	equal(c, "released by force", c.forceSome(holdfast.ForceRequest{Key: "x", MaxVersion: min(c.version("a", "x"), c.version("b", "x"))}), []string{"a"})
	equal(c, "released by force", c.forceSome(holdfast.ForceRequest{Key: "x", MaxVersion: seen}), []string{"b"})
	d.granted()
	equal(c, "released by force again", c.forceSome(holdfast.ForceRequest{Key: "x", MaxVersion: seen}), nil)
	c.heldBy("x", "d")
	equal(c, "released by force", c.forceSome(holdfast.ForceRequest{Key: "x", MaxVersion: holdfast.VersionEnd}), []string{"d"})
	c.free("x")
}

func forceKeepsOthers(c *fixture) {
	c.lock("a", "x", "y")
	c.lock("b", "z")
	c.force("x")
	c.heldBy("y", "a")
	c.heldBy("z", "b")
	c.unlock("a", "y")
}

func forceOneOwner(c *fixture) {
	for _, uid := range []string{"a", "b", "d"} {
		c.lock(uid, "x shared")
	}
	c.lock("a", "y")
	e := c.waits("e", "x")
	ofB := holdfast.ForceRequest{Key: "x", UID: "b", MaxVersion: c.version("b", "x") - 1}
	equal(c, "released by force, up to an earlier version", c.forceSome(ofB), nil)
	ofB.MaxVersion = 0
	equal(c, "released by force", c.forceSome(ofB), []string{"b"})
	equal(c, "released by force again", c.forceSome(ofB), nil)
	e.stillWaits()
	c.heldBy("x", "a shared", "d shared")
	c.force("x")
	e.granted()
}

// forceKeepsExtended checks that a force with AsOf spares a hold that was renewed after AsOf. One
// of the renewals is shorter than the remaining TTL. It does not move the deadline, but still
// proves that the owner is alive.
func forceKeepsExtended(c *fixture) {
	extend := func(exp time.Duration) func(uid, key string) {
		return func(uid, key string) {
			ctx, cancel := c.callContext()
			defer cancel()
			_, err := c.service().Extend(ctx, holdfast.ExtendRequest{UID: c.name(uid), Tokens: []holdfast.Token{c.token(uid, key)}, Exp: exp})
			c.must(err, "extend %s", key)
		}
	}
	for _, renew := range []func(uid, key string){
		extend(c.request.Exp), extend(c.request.Exp / 2), extend(2 * c.request.Exp), func(uid, key string) { c.lock(uid, key+" shared") },
	} {
		c.lock("a", "x shared")
		c.lock("b", "x shared")
		asOf := c.get("x").AsOf
		renew("b", "x")
		equal(c, "released by force", c.forceSome(holdfast.ForceRequest{Key: "x", AsOf: asOf}), []string{"a"})
		c.heldBy("x", "b shared")
		equal(c, "released by force again", c.forceSome(holdfast.ForceRequest{Key: "x", AsOf: asOf}), nil)
		equal(c, "released by force", c.forceSome(holdfast.ForceRequest{Key: "x", UID: "b", AsOf: c.get("x").AsOf}), []string{"b"})
		c.free("x")
	}
}

func forcedIsLost(c *fixture) {
	c.lock("a", "x")
	c.force("x")
	equal(c, "unlocked", c.unlockTokens("a", c.token("a", "x")), nil)
	equal(c, "lost", c.extend("a", c.token("a", "x")).Lost, c.newest("a", "x"))
	c.lock("b", "x")
	equal(c, "unlocked", c.unlockTokens("a", c.token("a", "x")), nil)
	c.heldBy("x", "b")
	if c.version("b", "x") <= c.version("a", "x") {
		c.t.Fatalf("after a's hold %d was forced, b was granted %d", c.version("a", "x"), c.version("b", "x"))
	}
}

func forceFree(c *fixture) {
	equal(c, "released by force", c.force("x"), nil)
	c.lock("a", "x")
	c.unlock("a", "x")
	equal(c, "released by force", c.force("x"), nil)
	c.free("x")
}

func forceKeepsQueue(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x", "y")
	equal(c, "released by force", c.force("y"), nil)
	b.stillWaits()
	c.queue("y", "b")
	c.unlock("a", "x")
	b.granted()
}

// forceUpgrading force-releases the shared hold of an owner that is waiting for an upgrade. The
// upgrade then becomes an ordinary request.
func forceUpgrading(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	c.lock("d", "y")
	a := c.waits("a", "x", "y")
	equal(c, "released by force", c.force("x"), []string{"a", "b"})
	a.stillWaits()
	c.heldBy("x")
	c.rejected("e", "x").by("x a waiting")
	ctx, cancel := c.callContext()
	defer cancel()
	// The reason may be left out.
	released, err := c.service().Force(ctx, holdfast.ForceRequest{Key: c.name("y")})
	c.must(err, "force y")
	if len(released) != 1 {
		c.t.Fatalf("force released %v", released)
	}
	a.granted()
	c.heldBy("x", "a")
	c.heldBy("y", "a")
}
