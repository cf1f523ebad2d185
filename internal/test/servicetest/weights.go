package servicetest

import (
	"fmt"
	"sync/atomic"
	"time"

	"holdfast"
)

// Weighted permits. A shared request with a limit may take several of the semaphore's permits. The
// rules that count owners (2, 3 and 8) then count permits. See invalid.go for malformed weights.
var weights = []testCase{
	{"the weights of the holders add up to at most the limit", weightsAddUp},
	{"a weight counts against the limit of every later request", weightAndOtherLimits},
	{"a weight of 1 is the same as no weight", weightOfOne},
	{"a weight may be as high as the highest limit", highestWeight},
	{"a request for several keys gets all its permits or none", weightsAreAtomic},
	{"concurrent owners never exceed the limit", weightsUnderContention},

	{"a light request waits behind a heavy one", lightWaitsBehindHeavy},
	{"a release grants as many waiters as fit, in order", releaseGrantsWhatFits},
	{"a light request is granted when the heavy one leaves the queue", heavyLeavesQueue},
	{"a waiter for another key reserves only its own permits", waiterReservesItsWeight},
	{"a grant lets in a heavy waiter with a higher limit", grantUnblocksHigherLimit},

	{"a weighted lock is one hold, which a retry renews", weightedRetry},
	{"a weighted lock returns all its permits when it expires or is forced", weightedEnds},
	{"a weighted lock can be upgraded", weightedUpgrade},
	{"a revoked upgrade restores the weight", revokedUpgradeRestoresWeight},

	{"a holder cannot change its weight", holderKeepsWeight},
	{"a waiter cannot change its weight", waiterKeepsWeight},
	{"an exclusive hold has the weight 1", exclusiveHasWeightOne},

	{"a cycle is a deadlock only if its holders leave too few permits", weightedCycle},
	{"two jobs that each need more permits than are left are refused", nestedWeightsDeadlock},
	{"a holder's nested request passes over a heavy waiter", nestedPassesHeavy},

	{"events have the weight", weightInEvents},
	{"the history has the weight", weightInHistory},
}

func weightsAddUp(c *fixture) {
	c.lock("a", "x shared 40/64")
	c.rejected("b", "x shared 25/64").by("x a shared 40")
	c.lock("b", "x shared 23/64")
	c.lock("d", "x shared 64")
	c.rejected("e", "x shared 64").by("x a shared 40", "x b shared 23", "x d shared")
	c.heldBy("x", "a shared 40/64", "b shared 23/64", "d shared 64")
	c.unlock("a", "x")
	c.rejected("e", "x shared 41/64").by("x b shared 23", "x d shared")
	c.lock("e", "x shared 40/64")
}

func weightAndOtherLimits(c *fixture) {
	c.lock("a", "x shared 40/64")
	c.rejected("b", "x shared 40").by("x a shared 40")
	c.rejected("b", "x").by("x a shared 40")
	c.lock("b", "x shared")
	c.rejected("d", "x shared 60/100").by("x a shared 40", "x b shared")
	c.lock("d", "x shared 59/100")
}

func weightOfOne(c *fixture) {
	first := c.lock("a", "x shared 1/2")
	equal(c, "tokens of the retry", c.lock("a", "x shared 2").Tokens, first.Tokens)
	c.lock("b", "x shared 2", "x shared 1/2")
	c.heldBy("x", "a shared 2", "b shared 2")
	c.rejected("d", "x shared 1/2").by("x a shared", "x b shared")
}

func highestWeight(c *fixture) {
	all := fmt.Sprintf("shared %d/%d", holdfast.MaxLimit, holdfast.MaxLimit)
	c.lock("a", "x "+all)
	c.heldBy("x", "a "+all)
	c.rejected("b", fmt.Sprint("x shared ", holdfast.MaxLimit)).by(fmt.Sprint("x a shared ", holdfast.MaxLimit))
	b := c.waits("b", "x "+all)
	c.unlock("a", "x")
	b.granted()
}

func weightsAreAtomic(c *fixture) {
	c.lock("a", "y shared 3/4")
	c.rejected("b", "x shared 40/64", "y shared 2/4").by("y a shared 3")
	c.free("x")
	b := c.waits("b", "x shared 40/64", "y shared 2/4")
	c.heldBy("x")
	c.unlock("a", "y")
	b.granted()
	c.heldBy("x", "b shared 40/64")
	c.heldBy("y", "b shared 2/4")
}

func weightsUnderContention(c *fixture) {
	const limit = 8
	var taken atomic.Int64
	c.concurrently(limit, func(i int) error {
		uid, weight := fmt.Sprint("a", i), int64(i+1)
		for range 5 {
			grant, err := c.wait(timeout).tryLock(uid, fmt.Sprintf("x shared %d/%d", weight, limit))
			if err != nil {
				return err
			}
			total := taken.Add(weight)
			time.Sleep(time.Millisecond)
			taken.Add(-weight)
			if err := c.tryUnlock(uid, grant); err != nil {
				return err
			}
			if total > limit {
				return fmt.Errorf("the holders took %d permits after the grant to %s, want at most %d", total, uid, limit)
			}
		}
		return nil
	})
}

func lightWaitsBehindHeavy(c *fixture) {
	c.lock("a", "x shared 40/64")
	heavy := c.waits("heavy", "x shared 60/64")
	c.rejected("light", "x shared 8/64").by("x heavy shared 60 waiting")
	c.rejected("light", "x shared 64").by("x heavy shared 60 waiting")
	light := c.waits("light", "x shared 8/64")
	c.queue("x", "heavy shared 60/64", "light shared 8/64")
	c.unlock("a", "x")
	heavy.granted()
	c.queue("x", "light shared 8/64")
	c.unlock("heavy", "x")
	light.granted()
}

func releaseGrantsWhatFits(c *fixture) {
	c.lock("a", "x shared 64/64")
	b := c.waits("b", "x shared 30/64")
	d := c.waits("d", "x shared 30/64")
	e := c.waits("e", "x shared 5/64")
	f := c.waits("f", "x shared 64")
	c.unlock("a", "x")
	b.granted()
	d.granted()
	c.queue("x", "e shared 5/64", "f shared 64")
	c.unlock("b", "x")
	e.granted()
	f.granted()
	c.heldBy("x", "d shared 30/64", "e shared 5/64", "f shared 64")
}

func heavyLeavesQueue(c *fixture) {
	c.lock("a", "x shared 40/64")
	heavy := c.waits("heavy", "x shared 60/64")
	light := c.waits("light", "x shared 24/64")
	heavy.disconnects()
	light.granted()
}

func waiterReservesItsWeight(c *fixture) {
	c.lock("a", "y")
	heavy := c.waits("heavy", "x shared 40/64", "y")
	c.rejected("b", "x shared 25/64").by("x heavy shared 40 waiting")
	c.lock("b", "x shared 24/64")
	c.unlock("a", "y")
	heavy.granted()
}

// grantUnblocksHigherLimit checks a request that is blocked only by a waiter, because it would use
// up that waiter's lower limit. Once the waiter has been granted, its limit no longer binds others.
func grantUnblocksHigherLimit(c *fixture) {
	c.lock("a", "y")
	light := c.waits("light", "x shared 2/10", "y")
	heavy := c.waits("heavy", "x shared 40/64")
	c.unlock("a", "y")
	light.granted()
	heavy.granted()
}

func weightedRetry(c *fixture) {
	first := c.lock("a", "x shared 40/64")
	c.lock("b", "x shared 24/64")
	equal(c, "tokens of the retry", c.exp(time.Hour).lock("a", "x shared 40/64").Tokens, first.Tokens)
	if h := c.holder("x", "a"); h.Exp <= time.Minute {
		c.t.Fatalf("the retry left a TTL of %v, want about an hour", h.Exp)
	}
	equal(c, "extended tokens", c.extend("a", first.Tokens...).Tokens, first.Tokens)
	c.heldBy("x", "a shared 40/64", "b shared 24/64")
	c.unlock("a", "x")
	c.lock("d", "x shared 40/64")
}

func weightedEnds(c *fixture) {
	c.exp(shortly).lock("a", "x shared 40/64")
	c.start("b", "x shared 64/64").granted()
	d := c.waits("d", "x shared 64/64")
	equal(c, "forced", c.force("x"), []string{"b"})
	d.granted()
}

func weightedUpgrade(c *fixture) {
	c.lock("a", "x shared 40/64")
	c.lock("b", "x shared 8/64")
	c.rejected("a", "x").by("x b shared 8")
	upgrade := c.waits("a", "x")
	c.heldBy("x", "a shared 40/64", "b shared 8/64")
	c.unlock("b", "x")
	upgrade.granted()
	c.heldBy("x", "a")
	c.unlock("a", "x")
	c.lock("d", "x shared 64/64")
}

func revokedUpgradeRestoresWeight(c *fixture) {
	shared := c.lock("a", "x shared 40/64")
	revoke := c.revocable("a", "x")
	b := c.waits("b", "x shared 24/64")
	d := c.waits("d", "x shared 64")
	revoke()
	b.granted()
	c.heldBy("x", "a shared 40/64", "b shared 24/64")
	equal(c, "unlocked with the shared hold's token", c.unlockTokens("a", shared.Tokens...), []string{"x"})
	d.granted()
}

// changesWeight expects a request of uid to be invalid and to have no effect, whether or not it is
// willing to wait.
func (c *fixture) changesWeight(uid string, asks ...string) {
	c.t.Helper()
	c.nothingChanges(func() {
		for _, wait := range []time.Duration{0, time.Hour} {
			_, err := c.exp(time.Hour).wait(wait).tryLock(uid, asks...)
			c.isInvalid(fmt.Sprintf("%s asks for %q with a wait of %v", uid, asks, wait), "weight", err)
		}
	})
}

func holderKeepsWeight(c *fixture) {
	c.lock("a", "x shared 8/64")
	c.lock("b", "x shared 64", "y")
	c.changesWeight("a", "x shared 40/64")
	c.changesWeight("a", "x shared 2/64")
	c.changesWeight("a", "x shared 64")
	c.changesWeight("a", "x shared")
	c.changesWeight("a", "free", "x shared 40/64")
	c.changesWeight("a", "y", "x shared 40/64") // invalid, although y is held
	c.changesWeight("b", "x shared 8/64")
	c.unlock("a", "x")
	c.lock("a", "x shared 40/64")
}

func waiterKeepsWeight(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x shared 8/64")
	d := c.waits("d", "x shared 64")
	c.changesWeight("b", "x shared 40/64")
	c.changesWeight("b", "x shared 64")
	c.changesWeight("d", "x shared 8/64")
	c.unlock("a", "x")
	b.granted()
	d.granted()
	c.heldBy("x", "b shared 8/64", "d shared 64")
}

func exclusiveHasWeightOne(c *fixture) {
	first := c.lock("a", "x")
	c.changesWeight("a", "x shared 40/64")
	equal(c, "tokens of the shared request", c.lock("a", "x shared 1/64").Tokens, first.Tokens)
	c.heldBy("x", "a")
}

func weightedCycle(c *fixture) {
	c.lock("a", "y")
	c.lock("stuck", "s shared 30/64")
	c.lock("running", "s shared 30/64")
	stuck := c.waits("stuck", "y")
	// The owner "stuck" waits for a, so a can never get more than the other 34 permits.
	c.deadlock("a", "s shared 35/64").cycle("a s", "stuck y")
	a := c.waits("a", "s shared 34/64")
	c.unlock("running", "s")
	a.granted()
	c.unlock("a", "y")
	stuck.granted()
}

func nestedWeightsDeadlock(c *fixture) {
	c.lock("a", "s shared 30/64")
	c.lock("b", "s shared 30/64")
	a := c.within("a").waits("a2", "s shared 10/64") // not a deadlock: b can still release s
	c.within("b").deadlock("b2", "s shared 10/64").cycle("b s", "a s")
	c.unlock("b", "s")
	a.granted()
}

func nestedPassesHeavy(c *fixture) {
	c.lock("a", "x shared 8/64")
	heavy := c.waits("heavy", "x shared 60/64")
	c.rejected("b", "x shared 8/64").by("x heavy shared 60 waiting")
	c.within("a").lock("a2", "x shared 8/64")
	c.unlock("a", "x")
	c.queue("x", "heavy shared 60/64")
	// The exception ends with the outer hold.
	c.within("a").rejected("a3", "x shared 8/64").by("x heavy shared 60 waiting")
	c.unlock("a2", "x")
	heavy.granted()
}

func weightInEvents(c *fixture) {
	w := c.watch()
	expect := func(event string, weight int32) {
		c.t.Helper()
		if got := w.expects(event)[0]; got.Weight != weight || got.Limit != 64 {
			c.t.Fatalf("%s: got the weight %d and the limit %d, want %d and 64", event, got.Weight, got.Limit, weight)
		}
	}
	c.lock("a", "x shared 40/64")
	expect("granted a x", 40)
	c.extend("a")
	expect("extended a x", 40)
	c.waits("b", "x shared 30/64").disconnects()
	expect("waiting b x", 30)
	expect("cancelled b x", 30)
	d := c.waits("d", "x shared 50/64")
	expect("waiting d x", 50)
	c.unlock("a", "x")
	expect("released a x", 40)
	expect("granted d x", 50)
	d.granted()
	c.force("x")
	expect("forced d x", 50)
}

func weightInHistory(c *fixture) {
	c.lock("a", "x shared 8/64")
	c.unlock("a", "x")
	c.lock("b", "x shared 40/64")
	c.waits("d", "x shared 30/64").disconnects()
	c.waits("e", "x shared 50/64")
	h := c.history("x has two holds and two waits", holdfast.HistoryRequest{Key: c.name("x")}, func(h holdfast.History) bool {
		return len(h.Holds) == 2 && len(h.Abandoned) == 1 && len(h.Waiting) == 1
	})
	got := []int32{h.Holds[1].Weight, h.Holds[0].Weight, h.Abandoned[0].Weight, h.Waiting[0].Weight}
	equal(c, "weights of a, b, d and e", got, []int32{8, 40, 30, 50})
}
