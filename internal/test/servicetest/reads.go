package servicetest

import (
	"context"
	"fmt"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Check and Get read keys and change nothing.
var reads = []testCase{
	{"check says whether one of the keys is held", checkAny},
	{"check does not count waiters", checkWaiters},
	{"check sees that a hold has ended", checkEnds},
	{"get returns the holders in the order of uid", getHolders},
	{"get returns the queue in the order of arrival", getQueue},
	{"get with a limit returns the first of the queue, and its length", getLimited},
	{"get of a free key has empty lists", getFree},
	{"get returns all fields of a hold and of a waiter", getEverything},
	{"get of several keys returns their states at one moment", getMulti},
	{"reads change nothing", readsChangeNothing},
}

// getMulti reads two keys while a lock keeps moving between them.
func getMulti(c *fixture) {
	const reads = 200
	mover := c.store()
	c.lock("a", "x")
	from := storeapi.Update{UID: c.name("a"), Token: c.token("a", "x"), Release: true}
	ctx, stop := context.WithCancel(c.ctx)
	c.concurrently(2, func(i int) error {
		if i == 0 {
			for n := 0; ctx.Err() == nil; n++ {
				owner, to := c.name(fmt.Sprint("owner-", n)), c.name([]string{"y", "x"}[n%2])
				take := storeapi.Update{Token: holdfast.Token{Key: to}, Exp: time.Hour}
				done, err := mover.Transact(c.ctx, storeapi.Transaction{Owner: owner, Changes: []storeapi.Update{from, take}})
				if err != nil || !done.Done {
					return fmt.Errorf("move %d: %+v, %v", n, done, err)
				}
				from = storeapi.Update{UID: owner, Token: done.Tokens[0], Release: true}
			}
			return nil
		}
		defer stop()
		keys := c.names("x", "free", "y")
		for range reads {
			locks, err := c.store().GetMulti(c.ctx, keys)
			if err != nil || len(locks) != len(keys) {
				return fmt.Errorf("%v, %v", locks, err)
			}
			if len(locks[0].Holders)+len(locks[2].Holders) != 1 || len(locks[1].Holders) != 0 {
				return fmt.Errorf("one of two locks is held: %+v", locks)
			}
		}
		return nil
	})
}

// check reports whether one of the keys is held.
func (c *fixture) check(keys ...string) bool {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	locked, err := c.service().Check(ctx, c.names(keys...))
	c.must(err, "check %q", keys)
	return locked
}

// locked calls [fixture.check] on the keys, and expects the given result.
func (c *fixture) locked(want bool, keys ...string) {
	c.t.Helper()
	if c.check(keys...) != want {
		c.t.Fatalf("check %q says %v", keys, !want)
	}
}

func checkAny(c *fixture) {
	c.locked(false, "x")
	c.lock("a", "x")
	c.lock("b", "y shared 2")
	c.locked(true, "x")
	c.locked(true, "y")
	c.locked(true, "n", "m", "y")
	c.locked(true, "x", "n")
	c.locked(true, "x", "x")
	c.locked(false, "n")
	c.locked(false, "n", "m", "xx")
}

func checkWaiters(c *fixture) {
	c.lock("a", "x")
	c.waits("b", "x", "y")
	c.locked(false, "y")
}

func checkEnds(c *fixture) {
	c.lock("a", "x", "y")
	c.unlock("a", "x")
	c.locked(false, "x")
	c.locked(true, "x", "y")
	c.force("y")
	c.locked(false, "x", "y")
	sent := time.Now()
	c.exp(shortly).lock("a", "z")
	c.eventually("z is unlocked", func() bool { return !c.check("z") })
	c.notBefore(sent, shortly, time.Now())
}

func getHolders(c *fixture) {
	for _, uid := range []string{"m", "b", "B", "b1", "é", "z", "a"} {
		c.lock(uid, "x shared")
	}
	c.heldBy("x", "B shared", "a shared", "b shared", "b1 shared", "m shared", "z shared", "é shared")
}

func getQueue(c *fixture) {
	c.lock("q", "x")
	for _, uid := range []string{"m", "b", "z", "a"} {
		c.waits(uid, "x")
	}
	c.queue("x", "m", "b", "z", "a")
}

// limitedGetter is implemented by both stores and clients.
type limitedGetter interface {
	GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error)
}

func getLimited(c *fixture) {
	c.lock("q", "x")
	uids := []string{"m", "b", "z", "a"}
	for _, uid := range uids {
		c.waits(uid, "x")
	}
	ctx, cancel := c.callContext()
	defer cancel()
	for _, test := range []struct{ limit, waiters, length int }{{0, 4, 0}, {1, 1, 4}, {3, 3, 4}, {4, 4, 0}, {holdfast.MaxPage, 4, 0}} {
		for _, service := range c.suite.target.Services {
			lock, err := service.(limitedGetter).GetLimited(ctx, c.name("x"), test.limit)
			c.must(err, "get with a limit of %d", test.limit)
			var got []string
			for _, w := range lock.Waiters {
				got = append(got, c.short(w.UID))
			}
			equal(c, fmt.Sprint("waiters with a limit of ", test.limit), got, uids[:test.waiters])
			if len(lock.Holders) != 1 || lock.QueueLength != test.length {
				c.t.Errorf("with a limit of %d there are %d holders, and the queue length is %d, not %d",
					test.limit, len(lock.Holders), lock.QueueLength, test.length)
			}
		}
	}
	lock, err := c.service().(limitedGetter).GetLimited(ctx, c.name("free"), 1)
	if err != nil || lock.Key != c.name("free") || len(lock.Holders)+len(lock.Waiters)+lock.QueueLength > 0 {
		c.t.Errorf("a free key: %+v, %v", lock, err)
	}
}

func getFree(c *fixture) {
	c.free("x")
	c.lock("a", "x")
	c.unlock("a", "x")
	c.free("x")
}

func getEverything(c *fixture) {
	sent := time.Now()
	c.note("first").exp(time.Hour).lock("a", "x shared 3")
	c.note("second").waits("b", "x", "y")
	lock := c.get("x")
	took := time.Since(sent) + time.Millisecond // the service may round up to a whole millisecond
	if len(lock.Holders) != 1 || len(lock.Waiters) != 1 {
		c.t.Fatalf("want one holder and one waiter: %+v", lock)
	}
	h, w := lock.Holders[0], lock.Waiters[0]
	if h.Exp > time.Hour || h.Exp < time.Hour-took || h.Held < 0 || h.Held > took || w.Waited < 0 || w.Waited > took {
		c.t.Fatalf("the times are wrong %v after the lock: %+v", took, lock)
	}
	h.Exp, h.Held, h.Heard, h.Due, w.Waited = 0, 0, 0, 0, 0
	equal(c, "holders", []holdfast.Holder{h}, []holdfast.Holder{{
		UID: c.name("a"), Version: c.version("a", "x"), Mode: holdfast.Shared, Limit: 3, Note: "first",
	}})
	equal(c, "waiters", []holdfast.Waiter{w}, []holdfast.Waiter{{UID: c.name("b"), Note: "second"}})
}

func readsChangeNothing(c *fixture) {
	c.exp(shortly).lock("a", "x")
	sent := time.Now()
	for time.Since(sent) < 2*shortly {
		c.check("x", "y")
		c.get("x")
		c.get("y")
		c.list(holdfast.ListRequest{UID: "a"})
	}
	// The reads have neither extended the hold of x nor created y.
	c.awaitFree("x")
	if locks := c.list(holdfast.ListRequest{}).Locks; len(locks) > 0 {
		c.t.Fatalf("the reads have left %+v", locks)
	}
}
