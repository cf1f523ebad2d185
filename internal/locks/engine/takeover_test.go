package engine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// A new leader gives the same results, and expires a hold at the same time, whether or not the hold
// has a lease yet.
func TestLeasesOfNewLeaderCanBeMadeLater(t *testing.T) {
	for seed := range uint64(200) {
		bubble.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			early, late := New(0), New(0)
			for range 30 {
				cmd := randomCommand(random, early)
				early.ApplyReplicated(cmd)
				late.ApplyReplicated(cmd)
			}
			early.startClock()
			late.startClock()
			inheritNow(early, 1)
			for step := range 60 {
				time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
				if random.IntN(20) == 0 {
					inheritNow(late, 0.3)
				}
				var got, want any
				switch uid := fmt.Sprint("svc-", random.IntN(4)); random.IntN(5) {
				case 0:
					want, got = list(early), list(late)
				case 1: // undelivered, if it ever was delivered
					tokens := early.tokensOf(uid, "")
					undo := early.revocation(uid, tokens)
					want, got = undo, late.revocation(uid, tokens)
					if undo != nil {
						applied := *undo // it gets a time
						early.Apply(&applied)
						late.Apply(&applied)
					}
				case 2:
					tokens, exp := early.tokensOf(uid, ""), time.Duration(random.IntN(60_000))*time.Millisecond
					early.clock.Shorten(uid, tokens, exp)
					late.clock.Shorten(uid, tokens, exp)
				default:
					cmd := randomCommand(random, early)
					want, got = outcome(early, cmd), outcome(late, cmd)
				}
				if !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d, step %d:\n%+v, not\n%+v", seed, step, got, want)
				}
			}
			inheritNow(late, 1)
			for early.table.Holds() > 0 {
				if got, want := late.clock.NextDeadline(), early.clock.NextDeadline(); !got.Equal(want) {
					t.Fatalf("seed %d: the next hold expires at %v, not %v", seed, got, want)
				}
				time.Sleep(time.Until(early.clock.NextDeadline()))
				if got, want := expire(late), expire(early); !slices.Equal(got, want) {
					t.Fatalf("seed %d: %v expire, not %v", seed, got, want)
				}
			}
			if !reflect.DeepEqual(late.counts.Held, early.counts.Held) {
				t.Errorf("seed %d: the times for which locks were held differ", seed)
			}
		})
	}
}

// inheritNow creates the leases for a fraction of the holds.
func inheritNow(k *Engine, share float64) {
	n := 0
	k.table.Snapshot().EachHold(func(h *holdfast.Hold) {
		if n++; float64(n) <= share*float64(k.table.Holds()) {
			k.clock.Inherit(h)
		}
	})
	if share == 1 {
		k.clock.AllInherited()
	}
}

func randomCommand(random *rand.Rand, k *Engine) *table.Command {
	uid, exp := fmt.Sprint("svc-", random.IntN(4)), time.Duration(1+random.IntN(60_000))*time.Millisecond
	switch tokens := k.tokensOf(uid, ""); random.IntN(12) {
	case 10, 11:
		return &table.Command{Op: table.Shorten, UID: uid, Exp: exp, Tokens: tokens[:len(tokens)/2]}
	case 0:
		return &table.Command{Op: table.Extend, UID: uid, Exp: exp}
	case 1, 2:
		return &table.Command{Op: table.Extend, UID: uid, Exp: exp, Tokens: tokens[:len(tokens)/2]}
	case 3, 4:
		return &table.Command{Op: table.Unlock, UID: uid, Tokens: tokens[len(tokens)/2:]}
	case 5:
		return &table.Command{Op: table.Force, Key: fmt.Sprint("key-", random.IntN(6))}
	default:
		mode := holdfast.Mode(random.IntN(2)) // exclusive or shared
		return &table.Command{
			Op: table.Lock, UID: uid, Exp: exp, Wait: random.IntN(3) > 0,
			Keys: []holdfast.Ask{{Key: fmt.Sprint("key-", random.IntN(6)), Mode: mode}},
		}
	}
}

// outcome applies a command and returns the response for its client.
func outcome(k *Engine, cmd *table.Command) Result {
	if r, done := k.ExtendLocally(cmd); done {
		return r
	}
	r := k.Apply(cmd)
	r.queued = nil
	return r
}

// expire ends all expired holds, and returns their tokens in order.
func expire(k *Engine) (ended []string) {
	cmd := &table.Command{Op: table.Expire, AsOf: k.table.Applied()}
	k.clock.Expired(100, func(key, uid string, version uint64) {
		cmd.Ended = append(cmd.Ended, table.OwnedToken{UID: uid, Token: holdfast.Token{Key: key, Version: version}})
		ended = append(ended, fmt.Sprint(key, uid, version))
	})
	k.Apply(cmd)
	slices.Sort(ended)
	return ended
}

// A new leader may lose the leadership again, or get another table, before every hold has its lease.
func TestHoldsAreInheritedByCurrentClock(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.engine.mu.Lock()
		inheritOld := f.engine.startClock()
		inherit := f.engine.startClock()
		f.engine.mu.Unlock()
		inheritOld()
		if !f.engine.clock.NextDeadline().IsZero() {
			t.Error("an earlier clock gave its holds to the present one")
		}
		inherit()
		if next := f.engine.clock.NextDeadline(); time.Until(next) != time.Hour {
			t.Errorf("the next hold expires after %v", time.Until(next))
		}
	})
}

// After an upgrade is revoked, the hold gets a deadline that a later leader can honor, because the
// table keeps only the TTL of the shared hold.
func TestRevokedUpgradeRestoresTTLOfSharedHold(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := New(0)
		k.StartClock()
		lock := func(mode holdfast.Mode, exp time.Duration) Result {
			return k.Apply(&table.Command{Op: table.Lock, UID: "a", Keys: []holdfast.Ask{{Key: "x", Mode: mode}}, Exp: exp})
		}
		lock(holdfast.Shared, 5*time.Second)
		k.Apply(k.revocation("a", lock(holdfast.Exclusive, time.Hour).Tokens))
		time.Sleep(time.Second)
		answered, _ := k.ExtendLocally(&table.Command{Op: table.Extend, UID: "a", Exp: time.Second})
		if answered.Exp != 4*time.Second {
			t.Errorf("%v are left, not 4s", answered.Exp)
		}
		k.StartClock()
		if left := k.get("x", 1).Holders[0].Exp; left < answered.Exp {
			t.Errorf("%v were left, and %v with the next leader", answered.Exp, left)
		}
	})
}

// An owner that does not know of an upgrade unlocks its shared hold, or does not know of that one either. Once the
// upgrade is revoked, no owner will unlock the shared hold.
func TestRevokedUpgradeLeavesNoHoldWithoutOwner(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(*fixture, holdfast.Token)
		holds     int
	}{
		"it is unlocked": {func(f *fixture, shared holdfast.Token) {
			f.Unlock(f.Context(), holdfast.UnlockRequest{UID: "b", Tokens: []holdfast.Token{shared}})
		}, 1},
		"its grant is undelivered, too": {func(f *fixture, shared holdfast.Token) {
			f.revoke("b", []holdfast.Token{shared})
		}, 1},
		"its owner keeps it": {func(*fixture, holdfast.Token) {}, 2},
		"it is unlocked, and locked again": {func(f *fixture, shared holdfast.Token) {
			f.Unlock(f.Context(), holdfast.UnlockRequest{UID: "b", Tokens: []holdfast.Token{shared}})
			f.Lock(f.Context(), holdfast.LockRequest{UID: "b", Keys: []holdfast.Ask{{Key: "y", Mode: holdfast.Shared}}})
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go f.engine.RunClock(ctx, f)
				lock := func(mode holdfast.Mode) holdfast.Grant {
					grant, err := f.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: []holdfast.Ask{{Key: "y", Mode: mode}}, Exp: time.Hour})
					if err != nil {
						t.Fatal(err)
					}
					return grant
				}
				shared, upgrade := lock(holdfast.Shared), lock(holdfast.Exclusive)
				test.meanwhile(f, shared.Tokens[0])
				f.revoke("b", upgrade.Tokens)
				time.Sleep(time.Millisecond)
				synctest.Wait()
				if got := f.Stats().Holds; got != test.holds {
					t.Errorf("%d holds, not %d", got, test.holds)
				}
			})
		})
	}
}

// list returns all locks, without what identifies the clock.
func list(e *Engine) holdfast.Page {
	page := e.list(holdfast.ListRequest{Limit: 9})
	for i := range page.Locks {
		page.Locks[i].AsOf = 0
	}
	return page
}
