package servicetest

import (
	"time"

	"holdfast"
)

// Rule 4. An exclusive request for a key that the owner holds shared is an upgrade. It waits until
// no other owner holds the key, and does not release the shared hold in the meantime.
var upgrade = []testCase{
	{"the only holder is upgraded at once, with a new version", upgradeAlone},
	{"an upgrade keeps the longer exp, and the note unless it brings a new one", upgradeKeeps},
	{"beside other holders an upgrade waits, and keeps the shared hold", upgradeWaits},
	{"a refused upgrade keeps the shared hold", upgradeRefused},
	{"an upgrade whose wait expires keeps the shared hold", upgradeTimesOut},
	{"an upgrade whose client disconnects keeps the shared hold", upgradeDisconnects},
	{"later readers are queued behind an upgrade", upgradeBeforeReaders},
	{"an upgrade passes an earlier writer that waits for its shared hold", upgradePassesWriter},
	{"of two upgrades one fails with a deadlock, and the other is granted", twoUpgrades},
	{"an upgrade may be part of a larger request", upgradeInPart},
	{"an upgrade drops the limit", upgradeDropsLimit},
}

// upgraded expects that owner "a" holds key "x" exclusively, with a version higher than the given
// one.
func (c *fixture) upgraded(old uint64) {
	c.t.Helper()
	c.heldBy("x", "a")
	h := c.holder("x", "a")
	if h.Version != c.version("a", "x") || h.Version <= old {
		c.t.Fatalf("a held x with version %d, was granted %d and now holds %d", old, c.version("a", "x"), h.Version)
	}
}

// notUpgraded expects that owner "a" still holds key "x" with the version of its shared hold.
func (c *fixture) notUpgraded() {
	c.t.Helper()
	h := c.holder("x", "a")
	if c.inMode(h.UID, h.Mode, h.Weight, h.Limit) != "a shared" || h.Version != c.version("a", "x") {
		c.t.Fatalf("a should hold x shared with version %d, but holds %+v", c.version("a", "x"), h)
	}
}

func upgradeAlone(c *fixture) {
	shared := c.lock("a", "x shared")
	c.lock("a", "x")
	c.upgraded(shared.Tokens[0].Version)
	c.rejected("b", "x shared").by("x a")
	equal(c, "unlocked with the shared hold's version", c.unlockTokens("a", shared.Tokens...), nil)
	c.unlock("a", "x")
	c.free("x")
}

func upgradeKeeps(c *fixture) {
	c.note("first").exp(time.Hour).lock("a", "x shared", "y shared")
	for _, upgrade := range []struct {
		how       *fixture
		key, note string
	}{
		{c.exp(time.Minute), "x", "first"},
		{c.exp(time.Minute).note("second"), "y", "second"},
	} {
		upgrade.how.lock("a", upgrade.key)
		h := c.holder(upgrade.key, "a")
		if h.Mode != holdfast.Exclusive || h.Exp <= time.Minute || h.Note != upgrade.note {
			c.t.Errorf("%s was upgraded to %+v", upgrade.key, h)
		}
	}
}

func upgradeWaits(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	c.lock("d", "x shared")
	a := c.waits("a", "x")
	c.notUpgraded()
	c.heldBy("x", "a shared", "b shared", "d shared")
	c.unlock("b", "x")
	a.stillWaits()
	c.notUpgraded()
	old := c.version("a", "x")
	c.unlock("d", "x")
	a.granted()
	c.upgraded(old)
	c.queue("x")
}

func upgradeRefused(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	c.rejected("a", "x").by("x b shared")
	c.notUpgraded()
	c.unlock("a", "x")
}

func upgradeTimesOut(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	c.wait(shortly).start("a", "x").timesOut().by("x b shared")
	c.notUpgraded()
	c.unlock("b", "x")
	c.notUpgraded()
}

func upgradeDisconnects(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	c.waits("a", "x").disconnects()
	c.eventually("a has left the queue", func() bool { return len(c.waiters("x")) == 0 })
	c.unlock("b", "x")
	c.notUpgraded()
}

func upgradeBeforeReaders(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	a := c.waits("a", "x")
	c.rejected("r", "x shared").by("x a waiting")
	r := c.waits("r", "x shared")
	c.unlock("b", "x")
	a.granted()
	r.stillWaits()
	c.unlock("a", "x")
	r.granted()
}

func upgradePassesWriter(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	w := c.waits("w", "x")
	a := c.waits("a", "x")
	old := c.version("a", "x")
	c.unlock("b", "x")
	a.granted()
	w.stillWaits()
	c.upgraded(old)
	c.unlock("a", "x")
	w.granted()
}

func twoUpgrades(c *fixture) {
	c.lock("a", "x shared")
	c.lock("b", "x shared")
	a := c.waits("a", "x")
	c.deadlock("b", "x").cycle("b x", "a x")
	a.stillWaits()
	c.heldBy("x", "a shared", "b shared")
	c.queue("x", "a")
	old := c.version("a", "x")
	c.unlock("b", "x")
	a.granted()
	c.upgraded(old)
}

func upgradeInPart(c *fixture) {
	c.lock("a", "x shared", "y shared", "z")
	c.lock("b", "y shared")
	x, y, z := c.version("a", "x"), c.version("a", "y"), c.version("a", "z")
	c.rejected("a", "x", "y", "z", "p").by("y b shared")
	c.heldBy("x", "a shared")
	c.free("p")
	c.lock("a", "x", "y shared", "z", "q")
	c.upgraded(x)
	if c.version("a", "y") != y || c.version("a", "z") != z || c.version("a", "q") != c.version("a", "x") {
		c.t.Fatalf("x %d, y %d, z %d became x %d, y %d, z %d, with q %d", x, y, z,
			c.version("a", "x"), c.version("a", "y"), c.version("a", "z"), c.version("a", "q"))
	}
}

func upgradeDropsLimit(c *fixture) {
	c.lock("a", "x shared 2")
	old := c.version("a", "x")
	c.lock("a", "x")
	c.upgraded(old)
}
