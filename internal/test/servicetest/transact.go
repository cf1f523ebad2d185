package servicetest

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// A transaction changes several keys atomically, provided that none has changed since the caller
// read it.
var transactions = []testCase{
	{"a transaction takes, renews and releases", transactAll},
	{"a transaction changes nothing if one hold has another note", transactComparesNotes},
	{"a transaction changes nothing if a key is held that was free", transactComparesFreeKeys},
	{"a transaction takes no key that a queued request gets first", transactObeysTheQueue},
	{"a transaction that releases grants a waiting request", transactWakes},
	{"a transaction raises the versions", transactRaisesVersions},
	{"of several transactions about the same holds, one is done", transactRace},
	{"a transaction has more keys than a lock request, and changes all or none", transactManyKeys},
}

// take returns an update that locks key, which must be free. If exp is zero, the update only checks
// that the key is free.
func (c *fixture) take(key, note string, exp time.Duration) storeapi.Update {
	return storeapi.Update{Token: holdfast.Token{Key: c.name(key)}, NewNote: note, Exp: exp}
}

// change returns a copy of u that applies to the hold of uid on key. The update takes effect only
// if that hold has the given note.
func (c *fixture) change(uid, key, note string, u storeapi.Update) storeapi.Update {
	c.t.Helper()
	u.UID, u.Token, u.Note = c.name(uid), c.newest(uid, key)[0], note
	return u
}

func (c *fixture) transact(owner string, changes ...storeapi.Update) storeapi.TransactionResult {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	done, err := c.store().Transact(ctx, storeapi.Transaction{Owner: c.name(owner), Changes: changes})
	c.must(err, "%s transacts %+v", owner, changes)
	return done
}

func transactAll(c *fixture) {
	c.exp(time.Hour).note("n").lock("a", "x", "y", "z", "read")
	done := c.transact("new",
		c.take("p", "one", time.Minute), c.take("q", "two", time.Hour), c.take("r", "", 0),
		c.change("a", "x", "n", storeapi.Update{Release: true}),
		c.change("a", "y", "n", storeapi.Update{NewNote: "m", Exp: time.Minute}),
		c.change("a", "z", "n", storeapi.Update{NewNote: "m"}),
		c.change("a", "read", "n", storeapi.Update{}))
	if !done.Done || len(done.Tokens) != 2 || done.Tokens[0].Version != done.Tokens[1].Version || done.Tokens[0].Version <= c.token("a", "y").Version {
		c.t.Fatalf("the transaction returned %+v", done)
	}
	c.free("x", "r")
	c.expBetween("p", "new", time.Second, time.Minute)
	c.expBetween("q", "new", time.Minute, time.Hour)
	c.expBetween("y", "a", time.Second, time.Minute)
	c.expBetween("z", "a", time.Minute, time.Hour)
	equal(c, "notes", []string{c.holder("p", "new").Note, c.holder("q", "new").Note, c.holder("y", "a").Note, c.holder("z", "a").Note, c.holder("read", "a").Note},
		[]string{"one", "two", "m", "m", "n"})
}

func transactComparesNotes(c *fixture) {
	c.exp(time.Hour).note("n").lock("a", "x", "y")
	for _, last := range []storeapi.Update{{Release: true}, {Exp: shortly}, {NewNote: "m"}, {}} {
		if done := c.transact("new", c.take("p", "", time.Hour), c.change("a", "x", "n", storeapi.Update{Release: true}), c.change("a", "y", "other", last)); done.Done {
			c.t.Fatalf("done with %+v", last)
		}
	}
	c.free("p")
	c.expBetween("x", "a", time.Minute, time.Hour)
	c.expBetween("y", "a", time.Minute, time.Hour)
}

func transactComparesFreeKeys(c *fixture) {
	c.exp(time.Hour).lock("a", "x", "y")
	for _, exp := range []time.Duration{0, time.Minute} {
		if done := c.transact("new", c.take("p", "", time.Hour), c.take("y", "", exp), c.change("a", "x", "", storeapi.Update{Release: true})); done.Done {
			c.t.Fatalf("done although y is held")
		}
	}
	c.free("p")
	c.heldBy("x", "a")
}

func transactObeysTheQueue(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x", "y")
	if done := c.transact("new", c.take("y", "", time.Minute), c.take("z", "", time.Minute)); done.Done || len(done.Queued) != 1 || done.Queued[0] != c.name("y") {
		c.t.Fatalf("the transaction returned %+v, while y is promised to a request in the queue", done)
	}
	c.free("z")
	c.unlock("a", "x")
	b.granted()
}

func transactWakes(c *fixture) {
	c.lock("a", "x")
	b := c.waits("b", "x")
	if done := c.transact("new", c.take("y", "", time.Minute), c.change("a", "x", "", storeapi.Update{Release: true})); !done.Done {
		c.t.Fatal("the transaction was refused")
	}
	b.granted()
	c.heldBy("y", "new")
}

func transactRaisesVersions(c *fixture) {
	c.exp(time.Hour).lock("a", "x")
	// Raise the version counter only slightly, because a larger jump would distort the ages that
	// the Redis backend reports for holds.
	floor := c.token("a", "x").Version + 1<<16
	ctx, cancel := c.callContext()
	defer cancel()
	done, err := c.store().Transact(ctx, storeapi.Transaction{Owner: c.name("new"), Floor: floor, Changes: []storeapi.Update{c.change("a", "x", "", storeapi.Update{Exp: time.Minute})}})
	if err != nil || !done.Done {
		c.t.Fatalf("the transaction returned %+v, %v", done, err)
	}
	c.lock("b", "y")
	if version := c.token("b", "y").Version; version <= floor {
		c.t.Errorf("the version %d follows a transaction with the floor %d", version, floor)
	}
}

func transactRace(c *fixture) {
	for round := range 10 {
		from, to := fmt.Sprint("from-", round), fmt.Sprint("to-", round)
		c.note("n").lock("a", from)
		transactors := []storeapi.Store{c.store(), c.store(), c.store(), c.store()}
		released := c.change("a", from, "n", storeapi.Update{Release: true})
		var won atomic.Int64
		c.concurrently(len(transactors), func(i int) error {
			ctx, cancel := c.callContext()
			defer cancel()
			done, err := transactors[i].Transact(ctx, storeapi.Transaction{
				Owner: c.name(fmt.Sprint("new-", i)), Changes: []storeapi.Update{released, c.take(to, "", time.Minute)},
			})
			if done.Done {
				won.Add(1)
			}
			return err
		})
		if won.Load() != 1 {
			c.t.Fatalf("%d transactions were done", won.Load())
		}
	}
}

func transactManyKeys(c *fixture) {
	keys := make([]string, holdfast.MaxKeys+44)
	for i := range keys {
		keys[i] = fmt.Sprint("many-", i)
	}
	for batch := range slices.Chunk(keys, holdfast.MaxKeys) {
		c.exp(time.Hour).note("n").lock("a", batch...)
	}
	var changes []storeapi.Update
	for _, key := range keys {
		changes = append(changes, c.change("a", key, "n", storeapi.Update{Release: true}))
	}
	first, last := keys[0], keys[len(keys)-1]

	stale := slices.Clone(changes)
	stale[len(stale)-1].Note = "other"
	if c.transact("new", stale...).Done {
		c.t.Fatal("the transaction was applied although its last hold has another note")
	}
	c.heldBy(first, "a")

	if !c.transact("new", changes...).Done {
		c.t.Fatal("the transaction was rejected although nothing has changed")
	}
	c.free(first, last)
}
