package servicetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
)

// The rules under load. The cases check that two owners never use a guarded resource at the same
// time.
var contention = []testCase{
	{"each of many concurrent holds has its own version, time to live and note", manyHolds},
	{"64 owners on one key lose no update", counterBehindLock},
	{"64 queued owners are granted in the order of their arrival", queueOf64},
	{"a resource sees versions that only grow", fencedResource},
	{"a resource refuses an owner whose hold has expired", staleOwnerRefused},
	{"readers share, and a writer excludes all others", readersAndWriters},
	{"never more holders than the limit", semaphore},
	{"requests for several keys neither overlap nor block each other for good", severalKeys},
	{"holds that expire do not overlap", expiringHolds},
	{"random requests of many owners", randomRequests},
}

// manyHolds mixes unlocks with locks, so that a store that batches requests sees both kinds in one
// batch.
func manyHolds(c *fixture) {
	const owners = 200
	expOf := func(i int) time.Duration { return time.Hour + time.Duration(i)*time.Minute }
	for round := range 2 {
		c.concurrently(owners, func(i int) error {
			uid, key := fmt.Sprint("a", i), fmt.Sprint("k", i)
			if round > 0 && i%2 == 0 {
				if _, err := c.tryUnlockTokens(uid, c.token(uid, key)); err != nil {
					return err
				}
			}
			_, err := c.note(fmt.Sprint("note ", i)).exp(expOf(i)).tryLock(uid, key)
			return err
		})
		locks := c.list(holdfast.ListRequest{Limit: holdfast.MaxPage}).Locks
		if len(locks) != owners {
			c.t.Fatalf("%d locks are held, not %d", len(locks), owners)
		}
		for _, lock := range locks {
			i, _ := strconv.Atoi(lock.Key[1:])
			uid, exp := fmt.Sprint("a", i), expOf(i)
			if len(lock.Holders) != 1 {
				c.t.Fatalf("%s has %d holders", lock.Key, len(lock.Holders))
			}
			h := lock.Holders[0]
			if h.Exp > exp || h.Exp <= exp-time.Minute {
				c.t.Errorf("%s has an exp of %v, not %v", lock.Key, h.Exp, exp)
			}
			h.Exp, h.Held, h.Heard, h.Due = 0, 0, 0, 0
			equal(c, "holder of "+lock.Key, []holdfast.Holder{h},
				[]holdfast.Holder{{UID: c.name(uid), Version: c.version(uid, lock.Key), Note: fmt.Sprint("note ", i)}})
		}
	}
}

func counterBehindLock(c *fixture) {
	const owners, rounds = 64, 4
	// The owners increment counter with a separate Load and Store. If two owners held the lock at
	// the same time, an update could be lost.
	var counter atomic.Int64
	c.concurrently(owners, func(i int) error {
		uid := fmt.Sprint("a", i)
		for range rounds {
			grant, err := c.wait(time.Minute).exp(time.Minute).tryLock(uid, "x")
			if err != nil {
				return err
			}
			seen := counter.Load()
			if i%8 == 0 {
				<-time.After(time.Microsecond)
			}
			counter.Store(seen + 1)
			if err := c.tryUnlock(uid, grant); err != nil {
				return err
			}
		}
		return nil
	})
	if got := counter.Load(); got != owners*rounds {
		c.t.Fatalf("%d owners added one %d times each, which made %d", owners, rounds, got)
	}
	c.free("x")
}

func queueOf64(c *fixture) {
	const owners = 64
	c.lock("first", "x")
	calls := make([]*call, owners)
	for i := range calls {
		calls[i] = c.waits(fmt.Sprint("a", i), "x")
	}
	var mu sync.Mutex
	var order []int
	var all sync.WaitGroup
	errs := make([]error, owners)
	for i, w := range calls {
		all.Go(func() {
			<-w.done
			mu.Lock()
			order = append(order, i)
			mu.Unlock()
			errs[i] = w.err
			if w.err == nil {
				errs[i] = c.tryUnlock(w.uid, w.grant)
			}
		})
	}
	c.unlock("first", "x")
	all.Wait()
	c.must(errors.Join(errs...), "the queued owners")
	last := c.version("first", "x")
	for _, w := range calls {
		w.granted()
		if version := c.version(w.uid, "x"); version <= last {
			c.t.Fatalf("%s was granted version %d; an earlier one had %d", w.uid, version, last)
		} else {
			last = version
		}
	}
	if !slices.IsSorted(order) {
		c.t.Fatalf("they were granted in the order %v", order)
	}
	c.free("x")
}

// resource simulates a fenced resource. It remembers the highest version that it has seen, and
// rejects lower ones.
type resource struct {
	mu      sync.Mutex
	highest uint64
	inside  string // the owner that is currently using it
}

func (r *resource) enter(uid string, version uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if version < r.highest {
		return fmt.Errorf("%s uses version %d after version %d", uid, version, r.highest)
	}
	if r.inside != "" {
		return fmt.Errorf("%s and %s hold the same key", uid, r.inside)
	}
	r.highest, r.inside = version, uid
	return nil
}

func (r *resource) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inside = ""
}

func fencedResource(c *fixture) {
	const owners, rounds, keys = 24, 6, 3
	resources := make([]resource, keys)
	c.concurrently(owners, func(i int) error {
		uid := fmt.Sprint("a", i)
		for round := range rounds {
			k := (i + round) % keys
			grant, err := c.wait(time.Minute).tryLock(uid, fmt.Sprint("k", k))
			if err != nil {
				return err
			}
			if err := resources[k].enter(uid, grant.Tokens[0].Version); err != nil {
				return err
			}
			resources[k].leave()
			if err := c.tryUnlock(uid, grant); err != nil {
				return err
			}
		}
		return nil
	})
	c.free("k0", "k1", "k2")
}

func staleOwnerRefused(c *fixture) {
	var r resource
	sent := time.Now()
	c.exp(shortly).lock("a", "x")
	b := c.start("b", "x")
	b.granted()
	c.notBefore(sent, shortly, b.returnedAt)
	c.must(r.enter("b", c.version("b", "x")), "b uses the resource")
	r.leave()
	// a has not noticed that its hold has expired.
	if err := r.enter("a", c.version("a", "x")); err == nil {
		c.t.Fatalf("a was accepted with version %d after %d", c.version("a", "x"), c.version("b", "x"))
	}
}

func readersAndWriters(c *fixture) {
	const owners, rounds = 20, 6
	var readers, writers atomic.Int32
	c.concurrently(owners, func(i int) error {
		uid, ask, writer := fmt.Sprint("a", i), "x shared", i%5 == 0
		if writer {
			ask = "x"
		}
		for range rounds {
			grant, err := c.wait(time.Minute).tryLock(uid, ask)
			if err != nil {
				return err
			}
			if writer {
				if w, r := writers.Add(1), readers.Load(); w != 1 || r != 0 {
					return fmt.Errorf("a writer beside %d writers and %d readers", w-1, r)
				}
				<-time.After(100 * time.Microsecond)
				writers.Add(-1)
			} else {
				readers.Add(1)
				if w := writers.Load(); w != 0 {
					return fmt.Errorf("a reader beside %d writers", w)
				}
				<-time.After(100 * time.Microsecond)
				readers.Add(-1)
			}
			if err := c.tryUnlock(uid, grant); err != nil {
				return err
			}
		}
		return nil
	})
	c.free("x")
}

func semaphore(c *fixture) {
	const owners, rounds, limit = 24, 6, 3
	var inside atomic.Int32
	c.concurrently(owners, func(i int) error {
		uid := fmt.Sprint("a", i)
		for range rounds {
			grant, err := c.wait(time.Minute).tryLock(uid, fmt.Sprint("x shared ", limit))
			if err != nil {
				return err
			}
			if n := inside.Add(1); n > limit {
				return fmt.Errorf("%d owners share a key with a limit of %d", n, limit)
			}
			<-time.After(100 * time.Microsecond)
			inside.Add(-1)
			if err := c.tryUnlock(uid, grant); err != nil {
				return err
			}
		}
		return nil
	})
	c.free("x")
}

func severalKeys(c *fixture) {
	const owners, rounds, keys = 16, 8, 6
	resources := make([]resource, keys)
	seed := uint64(time.Now().UnixNano())
	c.t.Logf("seed %d", seed)
	c.concurrently(owners, func(i int) error {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		uid := fmt.Sprint("a", i)
		for range rounds {
			some := random.Perm(keys)[:1+random.IntN(keys)]
			var asks []string
			for _, k := range some {
				asks = append(asks, fmt.Sprint("k", k))
			}
			grant, err := c.wait(time.Minute).tryLock(uid, asks...)
			if err != nil {
				return err
			}
			for _, k := range some {
				if err := resources[k].enter(uid, c.grantedVersion(grant, fmt.Sprint("k", k))); err != nil {
					return fmt.Errorf("key %d: %w", k, err)
				}
			}
			for _, k := range some {
				resources[k].leave()
			}
			if err := c.tryUnlock(uid, grant); err != nil {
				return err
			}
		}
		return nil
	})
	c.free("k0", "k1", "k2", "k3", "k4", "k5")
}

// expiringHolds lets every hold expire instead of unlocking it. An owner can rely on its hold for
// one TTL from the time it sent its request.
func expiringHolds(c *fixture) {
	const owners, rounds, exp = 8, 3, 15 * time.Millisecond
	type certain struct {
		uid     string
		version uint64
		until   time.Time
	}
	var mu sync.Mutex
	var latest certain
	c.concurrently(owners, func(i int) error {
		uid := fmt.Sprint("a", i)
		for range rounds {
			grant, err := c.exp(exp).wait(time.Minute).tryLock(uid, "x")
			if err != nil {
				return err
			}
			answered := time.Now()
			mu.Lock()
			hold := latest
			mu.Unlock()
			// A larger version means a later grant.
			if hold.uid != uid && grant.Tokens[0].Version > hold.version && answered.Before(hold.until) {
				return fmt.Errorf("%s was granted the key %v before the hold of %s could expire", uid, hold.until.Sub(answered), hold.uid)
			}
			// After waiting, the owner does not know when its TTL started. Locking the key again
			// renews the TTL at a known time.
			sent := time.Now()
			if grant, err = c.exp(exp).wait(time.Minute).tryLock(uid, "x"); err != nil {
				return err
			}
			mu.Lock()
			if version := grant.Tokens[0].Version; version > latest.version {
				latest = certain{uid, version, sent.Add(exp)}
			}
			mu.Unlock()
		}
		return nil
	})
}

// randomRequests sends all kinds of requests and cancels some of them. It checks only that
// exclusive holds never overlap.
func randomRequests(c *fixture) {
	const owners, rounds, keys = 16, 15, 5
	seed := uint64(time.Now().UnixNano())
	c.t.Logf("seed %d", seed)
	resources := make([]resource, keys)
	c.concurrently(owners, func(i int) error {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		uid := fmt.Sprint("a", i)
		for range rounds {
			var asks []string
			var exclusive []int // the numbers of the keys that are requested in exclusive mode
			for _, k := range random.Perm(keys)[:1+random.IntN(3)] {
				switch random.IntN(4) {
				case 0:
					asks = append(asks, fmt.Sprintf("k%d shared", k))
				case 1:
					asks = append(asks, fmt.Sprintf("k%d shared %d", k, 1+random.IntN(3)))
				default:
					asks = append(asks, fmt.Sprint("k", k))
					exclusive = append(exclusive, k)
				}
			}
			w := c.wait(time.Duration(random.IntN(20))*time.Millisecond+1).start(uid, asks...)
			if random.IntN(4) == 0 {
				<-time.After(time.Duration(random.IntN(2000)) * time.Microsecond)
				w.cancel(errDisconnected)
			}
			select {
			case <-w.done:
			case <-time.After(timeout):
				return fmt.Errorf("the request of %s for %q was not answered", uid, asks)
			}
			if errors.Is(w.err, errDisconnected) || holdfast.ErrorCode(w.err) == holdfast.CodeLocked {
				continue
			}
			if w.err != nil {
				return w.err
			}
			for _, k := range exclusive {
				if err := resources[k].enter(uid, c.grantedVersion(w.grant, fmt.Sprint("k", k))); err != nil {
					return err
				}
			}
			if random.IntN(3) == 0 {
				ctx, cancel := c.callContext()
				_, err := c.service().Extend(ctx, holdfast.ExtendRequest{UID: c.name(uid), Exp: time.Minute})
				cancel()
				if err != nil {
					return err
				}
			}
			for _, k := range exclusive {
				resources[k].leave()
			}
			if err := c.tryUnlock(uid, w.grant); err != nil {
				return err
			}
		}
		return nil
	})
	c.eventually("nothing is left", func() bool { return len(c.listed(holdfast.ListRequest{})) == 0 })
}
