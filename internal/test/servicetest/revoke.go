package servicetest

import (
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// A server revokes a grant if its response was not delivered or its client withdrew the request.
var revoking = []testCase{
	{"what a grant has newly taken is released, and a waiting request is granted", revokeNew},
	{"what the owner held before stays", revokeHeldBefore},
	{"an upgrade goes back to the shared hold", revokeUpgrade},
	{"the first of two calls leaves the key to the second", revokeFirstOfTwo},
	{"the second of two calls leaves the key to the first", revokeSecondOfTwo},
	{"what the owner has extended since stays", revokeExtended},
	{"what the owner has locked again since stays", revokeLockedAgain},
	{"answers that are all lost leave nothing", revokeAllAnswers},
	{"one answer that arrives keeps the hold", revokeAllButOne},
	{"an extension keeps the hold, whatever answers are lost", revokeAllAfterExtension},
	{"a hold that has ended stays ended", revokeEnded},
	{"a confirmed hold stays, and an ended hold cannot be confirmed", revokeConfirmed},
}

// revocable locks keys, and returns a function that revokes the grant. The function fails the case
// if the store returns RevokeUnknown. A store must always know what a revocation left behind, even
// if the owner also has holds from other calls.
func (c *fixture) revocable(uid string, asks ...string) (revoke func()) {
	c.t.Helper()
	store := c.store()
	ctx, cancel := c.callContext()
	defer cancel()
	req := c.lockRequest(uid, asks)
	grant, err := store.Lock(ctx, req)
	if err == nil {
		err = c.checkGrant(req, grant)
	}
	c.must(err, "%s locks %v", uid, asks)
	return func() {
		c.t.Helper()
		ctx, cancel := c.callContext()
		defer cancel()
		left, err := store.Revoke(ctx, req.UID, grant.Tokens)
		c.must(err, "revoke the grant of %v to %s", asks, uid)
		if left == storeapi.RevokeUnknown {
			c.t.Errorf("the service does not know what the grant of %v to %s has left", asks, uid)
		}
	}
}

func revokeNew(c *fixture) {
	revoke := c.exp(time.Hour).revocable("a", "x", "y")
	b := c.waits("b", "x")
	revoke()
	b.granted()
	c.free("y")
}

func revokeHeldBefore(c *fixture) {
	c.exp(time.Hour).lock("a", "x")
	c.revocable("a", "x", "y")()
	c.heldBy("x", "a")
	c.free("y")
	c.revocable("a", "x")()
	c.heldBy("x", "a")
}

func revokeUpgrade(c *fixture) {
	shared := c.exp(time.Hour).lock("a", "x shared")
	c.revocable("a", "x", "y")()
	if h := c.holder("x", "a"); h.Mode != holdfast.Shared || h.Version != shared.Tokens[0].Version {
		c.t.Errorf("x is held in mode %v, with version %d; want the shared hold %d", h.Mode, h.Version, shared.Tokens[0].Version)
	}
	c.free("y")
}

func revokeFirstOfTwo(c *fixture) {
	first := c.exp(time.Hour).revocable("a", "x")
	second := c.revocable("a", "x")
	b := c.waits("b", "x")
	first()
	c.heldBy("x", "a")
	second()
	b.granted()
}

func revokeSecondOfTwo(c *fixture) {
	first := c.exp(time.Hour).revocable("a", "x")
	second := c.revocable("a", "x")
	b := c.waits("b", "x")
	second()
	c.heldBy("x", "a")
	first()
	b.granted()
}

func revokeExtended(c *fixture) {
	revoke := c.exp(time.Hour).revocable("a", "x", "y")
	c.extend("a", c.newest("a", "x")...)
	revoke()
	c.heldBy("x", "a")
	c.free("y")
}

func revokeLockedAgain(c *fixture) {
	revoke := c.exp(time.Hour).revocable("a", "x", "y")
	c.lock("a", "x")
	revoke()
	c.heldBy("x", "a")
	c.free("y")
}

func revokeEnded(c *fixture) {
	revoke := c.exp(time.Hour).revocable("a", "x")
	c.unlock("a", "x")
	c.lock("b", "x")
	revoke()
	c.heldBy("x", "b")
}

func revokeAllAnswers(c *fixture) {
	first := c.exp(time.Hour).revocable("a", "x")
	second, third := c.revocable("a", "x"), c.revocable("a", "x")
	b := c.waits("b", "x")
	second()
	first()
	c.heldBy("x", "a")
	third()
	b.granted()
}

func revokeAllButOne(c *fixture) {
	first := c.exp(time.Hour).revocable("a", "x")
	c.lock("a", "x")
	second := c.revocable("a", "x")
	second()
	first()
	c.heldBy("x", "a")
}

func revokeAllAfterExtension(c *fixture) {
	first := c.exp(time.Hour).revocable("a", "x")
	second := c.revocable("a", "x")
	c.exp(time.Minute).extend("a", c.newest("a", "x")...)
	first()
	second()
	c.heldBy("x", "a")
}

func revokeConfirmed(c *fixture) {
	store := c.store()
	ctx, cancel := c.callContext()
	defer cancel()
	confirm := func(token holdfast.Token) bool {
		result, err := store.Transact(ctx, storeapi.Transaction{Keep: true, Confirm: true, Changes: []storeapi.Update{{UID: c.name("a"), Token: token}}})
		c.must(err, "confirm %v", token)
		return result.Done
	}
	// The owner has retried, so two responses contain the holds. Its hold on z is from another grant.
	req := c.exp(time.Hour).lockRequest("a", []string{"x", "y"})
	var tokens []holdfast.Token
	for range 2 {
		grant, err := store.Lock(ctx, req)
		c.must(err, "a locks x and y")
		tokens = grant.Tokens
	}
	other, err := store.Lock(ctx, c.exp(time.Hour).lockRequest("a", []string{"z"}))
	c.must(err, "a locks z")
	if !confirm(tokens[0]) {
		c.t.Errorf("the confirmation of x failed, want success")
	}
	for _, lost := range [][]holdfast.Token{tokens, tokens, other.Tokens} {
		_, err := store.Revoke(ctx, req.UID, lost)
		c.must(err, "revoke %v", lost)
	}
	c.heldBy("x", "a")
	c.heldBy("y", "a")
	c.free("z")
	c.lock("a", "z")
	if confirm(other.Tokens[0]) {
		c.t.Errorf("the revoked hold on z was confirmed, want a failure")
	}
}
