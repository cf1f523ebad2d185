package engine

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// revocationPaths has a function for each way in which a leader decides to revoke a grant. The
// function grants a key to uid, and returns a function that reports whether it will be revoked.
var revocationPaths = map[string]func(e *Engine, uid string) (tokens []holdfast.Token, revoke func() bool){
	"own grant": func(e *Engine, uid string) ([]holdfast.Token, func() bool) {
		e.StartClock()
		tokens := e.Apply(lockForAnHour(uid)).Tokens
		return tokens, func() bool {
			undo, _, _ := e.undelivered(uid, tokens)
			return undo != nil
		}
	},
	"inherited grant": func(e *Engine, uid string) ([]holdfast.Token, func() bool) {
		tokens := e.Apply(lockForAnHour(uid)).Tokens
		e.StartClock()
		return tokens, func() bool { return e.InheritedRevocation(uid, tokens) != nil }
	},
	"grant during a step-down": func(e *Engine, uid string) ([]holdfast.Token, func() bool) {
		e.StartClock()
		_, grants := e.ApplyAfterStepDown(lockForAnHour(uid))
		return grants[0].Tokens, func() bool {
			e.withLock(func() { e.clock, e.formerClock = nil, e.clock })
			undelivered, _ := e.Undelivered(grants)
			return len(undelivered) > 0
		}
	},
}

func lockForAnHour(uid string) *table.Command {
	return &table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour}
}

func TestHoldIsEitherConfirmedOrRevoked(t *testing.T) {
	for name, grant := range revocationPaths {
		e := New(0)
		tokens, revoke := grant(e, "u")
		confirmed := e.confirm([]storeapi.Update{{UID: "u", Token: tokens[0]}})
		revoked := revoke()
		if !confirmed || revoked {
			t.Errorf("%s, confirmation first: confirmed = %v and revoked = %v, want only confirmed", name, confirmed, revoked)
		}

		e = New(0)
		tokens, revoke = grant(e, "u")
		revoked = revoke()
		confirmed = e.confirm([]storeapi.Update{{UID: "u", Token: tokens[0]}})
		if confirmed || !revoked {
			t.Errorf("%s, revocation in flight: confirmed = %v and revoked = %v, want only revoked", name, confirmed, revoked)
		}
	}
}

func TestEndedHoldIsConfirmedOnlyIfNoLeaderCanHaveRevokedIt(t *testing.T) {
	for _, test := range []struct {
		grant        string
		revoke, want bool
	}{{"own grant", false, true}, {"own grant", true, false}, {"inherited grant", false, false}} {
		e := New(0)
		tokens, revoke := revocationPaths[test.grant](e, "u")
		if test.revoke {
			revoke()
		}
		e.Apply(&table.Command{Op: table.Unlock, UID: "u", Tokens: tokens})
		if got := e.confirm([]storeapi.Update{{UID: "u", Token: tokens[0]}}); got != test.want {
			t.Errorf("%s, revoked = %v: confirmed = %v, want %v", test.grant, test.revoke, got, test.want)
		}
	}
}

func TestRenewalDuringRevocationAllowsConfirmation(t *testing.T) {
	e := New(0)
	tokens, revoke := revocationPaths["own grant"](e, "u")
	revoke()
	e.Apply(lockForAnHour("u"))
	if !e.confirm([]storeapi.Update{{UID: "u", Token: tokens[0]}}) {
		t.Error("the confirmation failed, want success")
	}
}

func TestNoLeaderRevokesKeyOfPlainRedisCommand(t *testing.T) {
	for name, grant := range revocationPaths {
		_, revoke := grant(New(0), "redis-client/web-1/mmenjtnmrf5wb1")
		if revoke() {
			t.Errorf("%s: the hold is revoked, want it kept", name)
		}
	}
}

func TestConfirmationDoesNotCancelLateRelease(t *testing.T) {
	e := New(0)
	tokens, _ := revocationPaths["inherited grant"](e, "u")
	e.confirm([]storeapi.Update{{UID: "u", Token: tokens[0]}})
	if got := e.NotRenewedSince("u", tokens, time.Time{}); len(got) != 1 {
		t.Errorf("a late release would end %v, want %v", got, tokens)
	}
}

func TestConfirmationFailsWhileAnotherKeyOfTheGrantIsBeingRevoked(t *testing.T) {
	e := New(0)
	e.StartClock()
	tokens := e.Apply(&table.Command{Op: table.Lock, UID: "u", Keys: holdfast.Keys("x", "y"), Exp: time.Hour}).Tokens
	e.undelivered("u", tokens[1:])
	if e.confirm([]storeapi.Update{{UID: "u", Token: tokens[0]}}) {
		t.Error("the confirmation succeeded, want a failure")
	}
}
