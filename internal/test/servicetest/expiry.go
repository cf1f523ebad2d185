package servicetest

import (
	"context"
	"fmt"
	"time"

	"holdfast"
)

// shortly is a short duration for TTLs and waits.
const shortly = 60 * time.Millisecond

// Rule 7. A hold expires one TTL after its grant or last extension, and never earlier. These cases
// allow it to expire very late; each store has its own tests with tighter bounds.
var expiry = []testCase{
	{"a hold expires exp after its grant, never early", holdExpires},
	{"a waiter is granted when a hold expires, never early", expiryLetsIn},
	{"a hold expires exp after its last extension", expiresAfterExtension},
	{"a hold expires exp after its owner last asked for it again", expiresAfterRepeat},
	{"the time to live of a queued request begins with its grant", expFromGrant},
	{"a hold that is extended in time does not expire", extendedStays},
	{"an exp is never rounded down", expRoundsUp},
	{"without an exp a hold lasts for a second", defaultExp},
	{"each hold expires on its own", eachExpiresAlone},
	{"all holds of a request expire, and many at once", manyExpire},
	{"an expired hold is lost to its owner", expiredIsLost},
	{"a hold stays when its extension is confirmed just before it expires", extendAtExpiry},
	{"asking again for a hold just before it expires gives a valid hold", lockAtExpiry},
	{"the remaining time falls, and the time held grows", timeShows},
	{"the answer gives the remaining time of the hold that expires first", expOfFirst},
}

// awaitFree waits until key has no holder, and returns the time at which it observed that.
func (c *fixture) awaitFree(key string) time.Time {
	c.t.Helper()
	c.eventually(key+" is free", func() bool { return len(c.holders(key)) == 0 })
	return time.Now()
}

func holdExpires(c *fixture) {
	for _, exp := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 200 * time.Millisecond} {
		sent := time.Now()
		c.exp(exp).lock("a", "x", "y shared")
		c.notBefore(sent, exp, c.awaitFree("x"))
		c.notBefore(sent, exp, c.awaitFree("y"))
	}
}

func expiryLetsIn(c *fixture) {
	for _, exp := range []time.Duration{20 * time.Millisecond, 100 * time.Millisecond} {
		sent := time.Now()
		c.exp(exp).lock("a", "x")
		b := c.start("b", "x")
		b.granted()
		c.notBefore(sent, exp, b.returnedAt)
		c.unlock("b", "x")
	}
}

func expiresAfterExtension(c *fixture) {
	const exp = 100 * time.Millisecond
	first := time.Now()
	c.exp(exp).lock("a", "x")
	b := c.start("b", "x")
	second := time.Now()
	if extension := c.exp(exp).extend("a", c.token("a", "x")); len(extension.Lost) > 0 {
		// The hold expired before the extension, which can happen on a very busy machine. Measure
		// from the original request.
		second = first
	}
	b.granted()
	c.notBefore(second, exp, b.returnedAt)
}

func expiresAfterRepeat(c *fixture) {
	const exp = 100 * time.Millisecond
	c.exp(exp).lock("a", "x shared")
	var sent time.Time
	for range 3 {
		sent = time.Now()
		c.exp(exp).lock("a", "x shared")
	}
	b := c.start("b", "x")
	b.granted()
	c.notBefore(sent, exp, b.returnedAt)
}

func expFromGrant(c *fixture) {
	const exp = 100 * time.Millisecond
	c.lock("a", "x")
	b := c.exp(exp).waits("b", "x")
	// Let b wait for longer than its own TTL.
	<-time.After(exp + exp/2)
	b.stillWaits()
	granted := time.Now()
	c.unlock("a", "x")
	b.granted()
	c.notBefore(granted, exp, c.awaitFree("x"))
}

func extendedStays(c *fixture) {
	const exp = 300 * time.Millisecond
	sent := time.Now()
	c.exp(exp).lock("a", "x")
	b := c.start("b", "x")
	for start := time.Now(); time.Since(start) < 3*exp; {
		<-time.After(exp / 10)
		next := time.Now()
		if extension := c.exp(exp).extend("a"); len(extension.Tokens) == 0 {
			// The hold expired before this extension, which is allowed only if the whole TTL has
			// passed.
			c.notBefore(sent, exp, time.Now())
			return
		}
		sent = next
	}
	b.stillWaits()
	c.unlock("a", "x")
	b.granted()
}

func expRoundsUp(c *fixture) {
	const exp = 30*time.Millisecond + time.Nanosecond
	sent := time.Now()
	c.exp(exp).lock("a", "x")
	c.notBefore(sent, 31*time.Millisecond, c.awaitFree("x"))
}

func defaultExp(c *fixture) {
	sent := time.Now()
	grant := c.exp(0).lock("a", "x")
	if grant.Exp > holdfast.DefaultExp {
		c.t.Fatalf("%v is left of a hold with the default exp", grant.Exp)
	}
	c.notBefore(sent, holdfast.DefaultExp, c.awaitFree("x"))
}

func eachExpiresAlone(c *fixture) {
	const short, long = 50 * time.Millisecond, 150 * time.Millisecond
	sent := time.Now()
	c.exp(short).lock("a", "x shared")
	c.exp(long).lock("b", "x shared")
	c.lock("a", "y")
	b := c.start("w", "x")
	b.granted()
	c.notBefore(sent, long, b.returnedAt)
	c.heldBy("y", "a")
}

func manyExpire(c *fixture) {
	const owners, keys, exp = 4, holdfast.MaxKeys, 150 * time.Millisecond
	sent := time.Now()
	for i := range owners {
		asks := make([]string, keys)
		for j := range asks {
			asks[j] = fmt.Sprintf("k%d-%d", i, j)
		}
		c.exp(exp).lock(fmt.Sprint("a", i), asks...)
	}
	var list holdfast.Page
	c.eventually("all holds end", func() bool {
		ctx, cancel := c.callContext()
		defer cancel()
		var err error
		list, err = c.service().List(ctx, holdfast.ListRequest{Prefix: c.prefix, Limit: 1})
		c.must(err, "list")
		return len(list.Locks) == 0
	})
	if lived := time.Since(sent); lived < exp {
		c.t.Fatalf("%d holds with an exp of %v had expired after %v", owners*keys, exp, lived)
	}
}

func expiredIsLost(c *fixture) {
	c.exp(shortly).lock("a", "x", "y")
	c.awaitFree("x")
	c.awaitFree("y")
	x, y := c.token("a", "x"), c.token("a", "y")
	equal(c, "unlocked", c.unlockTokens("a", x, y), nil)
	extension := c.extend("a", x, y)
	equal(c, "extended", extension.Tokens, nil)
	equal(c, "lost", extension.Lost, []holdfast.Token{x, y})
	c.lock("b", "x")
	equal(c, "unlocked", c.unlockTokens("a", x), nil)
	c.rejected("a", "x").by("x b")
	c.lock("a", "y")
	if again := c.version("a", "y"); again <= y.Version {
		c.t.Fatalf("a held y with version %d, lost it, and now has %d", y.Version, again)
	}
}

func extendAtExpiry(c *fixture) {
	const exp = 10 * time.Millisecond
	for i := range 20 {
		c.exp(exp).lock("a", "x")
		<-time.After(exp - 2*time.Millisecond + time.Duration(i)*200*time.Microsecond)
		if extension := c.extend("a", c.token("a", "x")); len(extension.Tokens) > 0 {
			c.heldBy("x", "a")
			c.unlock("a", "x")
		}
		c.free("x")
	}
}

func lockAtExpiry(c *fixture) {
	const exp = 10 * time.Millisecond
	for i := range 20 {
		c.exp(exp).lock("a", "x")
		old := c.version("a", "x")
		<-time.After(exp - 2*time.Millisecond + time.Duration(i)*200*time.Microsecond)
		c.lock("a", "x")
		if again := c.version("a", "x"); again < old {
			c.t.Fatalf("a held x with version %d and now has %d", old, again)
		}
		if h := c.holder("x", "a"); h.Version != c.version("a", "x") {
			c.t.Fatalf("a was granted %d and holds %d", c.version("a", "x"), h.Version)
		}
		c.unlock("a", "x")
	}
}

func timeShows(c *fixture) {
	sent := time.Now()
	if grant := c.lock("a", "x"); grant.Exp > time.Minute || grant.Exp <= 0 {
		c.t.Fatalf("%v is left of a minute", grant.Exp)
	}
	b := c.waits("b", "x")
	const shown = 30 * time.Millisecond
	c.eventually("the times advance", func() bool {
		lock := c.get("x")
		h, w := lock.Holders[0], lock.Waiters[0]
		// Allow an extra millisecond, because the service may round durations up or down.
		most := time.Since(sent) + time.Millisecond
		if h.Held < 0 || h.Held > most || w.Waited < 0 || w.Waited > most || h.Exp > time.Minute || h.Exp < time.Minute-most {
			c.t.Fatalf("%v after the first request: %+v", most, lock)
		}
		return h.Held >= shown && w.Waited >= shown && h.Exp <= time.Minute-shown
	})
	c.unlock("a", "x")
	b.granted()
}

func expOfFirst(c *fixture) {
	c.exp(time.Hour).lock("a", "x")
	if grant := c.exp(time.Second).lock("a", "x", "y"); grant.Exp > time.Second {
		c.t.Fatalf("a hold of a second and one of an hour: %v left", grant.Exp)
	}
	c.exp(time.Hour).lock("a", "z")
	if extension := c.exp(time.Minute).extend("a", c.token("a", "x"), c.token("a", "z")); extension.Exp <= time.Minute {
		c.t.Fatalf("two holds of an hour: %v left", extension.Exp)
	}
	c.lock("a", "p")
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	extension, err := c.service().Extend(ctx, holdfast.ExtendRequest{UID: c.name("a"), Exp: 2 * time.Minute})
	c.must(err, "extend everything")
	if extension.Exp > 2*time.Minute || extension.Exp <= time.Minute {
		c.t.Fatalf("holds of an hour, and one extended to two minutes: %v left", extension.Exp)
	}
}
