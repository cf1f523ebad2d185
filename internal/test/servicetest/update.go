package servicetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// Update changes holds only if their notes have not changed since the caller read them.
var updating = []testCase{
	{"a hold ends sooner, and a waiting request is granted", updateEndsSooner},
	{"a shortened hold can be extended", updateThenExtend},
	{"a hold gets more time", updateExtends},
	{"holds are released, and a waiting request is granted", updateReleases},
	{"a hold gets another note, and another time to live", updateReplaces},
	{"if one note is another one, all holds stay as they are", updateComparesNotes},
	{"a hold that has ended stays ended", updateOfEnded},
	{"of several owners that replace a note, one succeeds", updateRace},
}

// Update applies updates to existing holds in one transaction, and reports whether their
// preconditions held.
func Update(ctx context.Context, s interface {
	Transact(context.Context, storeapi.Transaction) (storeapi.TransactionResult, error)
}, updates []storeapi.Update) (bool, error) {
	done, err := s.Transact(ctx, storeapi.Transaction{Changes: updates, Keep: true})
	return done.Done, err
}

// update applies u to the holds of uid that the given tokens identify. It takes effect only if
// those holds have the given note.
func (c *fixture) update(uid, note string, u storeapi.Update, tokens ...holdfast.Token) bool {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	updated, err := Update(ctx, c.store(), c.updates(uid, note, u, tokens))
	c.must(err, "%s updates %v", uid, tokens)
	return updated
}

func (c *fixture) updates(uid, note string, u storeapi.Update, tokens []holdfast.Token) (updates []storeapi.Update) {
	u.UID, u.Note = c.name(uid), note
	for _, u.Token = range tokens {
		updates = append(updates, u)
	}
	return updates
}

func (c *fixture) updated(uid, note string, u storeapi.Update, keys ...string) {
	c.t.Helper()
	if !c.update(uid, note, u, c.newest(uid, keys...)...) {
		c.t.Fatalf("%s could not update %v with the note %q", uid, keys, note)
	}
}

func updateEndsSooner(c *fixture) {
	c.exp(time.Hour).lock("a", "x", "y")
	b := c.waits("b", "x")
	c.updated("a", "", storeapi.Update{Exp: shortly}, "x")
	b.granted()
	c.expBetween("y", "a", time.Minute, time.Hour)
}

func updateThenExtend(c *fixture) {
	c.exp(time.Hour).lock("a", "x")
	c.updated("a", "", storeapi.Update{Exp: time.Minute}, "x")
	c.expBetween("x", "a", 0, time.Minute)
	c.exp(10*time.Minute).extend("a", c.newest("a", "x")...)
	c.expBetween("x", "a", time.Minute, 10*time.Minute)
}

func updateExtends(c *fixture) {
	c.exp(time.Minute).lock("a", "x")
	c.updated("a", "", storeapi.Update{Exp: time.Hour}, "x")
	c.expBetween("x", "a", time.Minute, time.Hour)
}

func updateReleases(c *fixture) {
	c.note("n").lock("a", "x", "y", "z")
	b := c.waits("b", "x")
	c.updated("a", "n", storeapi.Update{Release: true}, "x", "y")
	b.granted()
	c.free("y")
	c.heldBy("z", "a")
}

func updateReplaces(c *fixture) {
	c.exp(time.Hour).note("old").lock("a", "x", "y")
	c.updated("a", "old", storeapi.Update{NewNote: "new", Exp: time.Minute}, "x")
	c.updated("a", "old", storeapi.Update{NewNote: "new"}, "y")
	c.expBetween("x", "a", 0, time.Minute)
	c.expBetween("y", "a", time.Minute, time.Hour)
	equal(c, "notes", []string{c.holder("x", "a").Note, c.holder("y", "a").Note}, []string{"new", "new"})
}

func updateComparesNotes(c *fixture) {
	c.exp(time.Hour).note("n").lock("a", "x", "z")
	c.exp(time.Hour).note("other").lock("a", "y")
	for _, u := range []storeapi.Update{{Release: true}, {Exp: shortly}, {NewNote: "new"}} {
		if c.update("a", "n", u, c.newest("a", "x", "y", "z")...) {
			c.t.Fatalf("updated with %+v", u)
		}
	}
	for key, note := range map[string]string{"x": "n", "y": "other", "z": "n"} {
		c.expBetween(key, "a", time.Minute, time.Hour)
		equal(c, "note", []string{c.holder(key, "a").Note}, []string{note})
	}
}

func updateOfEnded(c *fixture) {
	c.lock("a", "x")
	token := c.token("a", "x")
	c.unlock("a", "x")
	for _, u := range []storeapi.Update{{Release: true}, {Exp: time.Minute}, {NewNote: "new"}} {
		if c.update("a", "", u, token) {
			c.t.Fatalf("updated with %+v", u)
		}
	}
	c.free("x")
}

func updateRace(c *fixture) {
	for round := range 10 {
		key := fmt.Sprint("key-", round)
		c.note("old").lock("a", key)
		updaters := []storeapi.Store{c.store(), c.store(), c.store(), c.store()}
		var replaced atomic.Int64
		c.concurrently(len(updaters), func(i int) error {
			ctx, cancel := c.callContext()
			defer cancel()
			u := storeapi.Update{NewNote: fmt.Sprint("new-", i), Exp: time.Minute}
			updated, err := Update(ctx, updaters[i], c.updates("a", "old", u, c.newest("a", key)))
			if updated {
				replaced.Add(1)
			}
			return err
		})
		if replaced.Load() != 1 {
			c.t.Fatalf("%d owners have replaced the note", replaced.Load())
		}
	}
}
