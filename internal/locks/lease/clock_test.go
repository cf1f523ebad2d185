package lease

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/bubble"
)

func granted(key, uid string, version uint64, exp time.Duration) []holdfast.Event {
	return []holdfast.Event{{Type: holdfast.EventGranted, Key: key, UID: uid, Version: version, Exp: exp}}
}

func extended(key, uid string, version uint64, exp time.Duration) []holdfast.Event {
	return []holdfast.Event{{Type: holdfast.EventExtended, Key: key, UID: uid, Version: version, Exp: exp}}
}

// expire removes the expired holds from the clock, and returns their keys.
func expire(c *Clock) []string {
	var keys []string
	var expired []holdfast.Event
	c.Expired(1000, func(key, uid string, version uint64) {
		keys = append(keys, key)
		expired = append(expired, holdfast.Event{Type: holdfast.EventExpired, Key: key, UID: uid, Version: version})
	})
	c.Apply(time.Now(), expired)
	return keys
}

// On an idle machine a hold expires less than 2 ms late (rule 7), because its TTL starts and ends
// on a whole millisecond.
func TestHoldExpiresNeverEarlyAndHardlyLate(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(7, 7))
		begins := []time.Duration{0, 1, time.Millisecond - 1, time.Millisecond, time.Millisecond + 1}
		for len(begins) < 2000 {
			begins = append(begins, time.Duration(rng.Int64N(int64(3*time.Millisecond))))
		}
		for _, begin := range begins {
			c := New()
			time.Sleep(begin)
			exp := time.Duration(1+rng.IntN(5000)) * time.Millisecond
			began := time.Now()
			c.Apply(time.Now(), granted("x", "a", 1, exp))
			if left, _ := c.Remaining("x", "a"); left > exp || left <= exp-time.Millisecond && exp > time.Millisecond {
				t.Fatalf("%v are left of %v", left, exp)
			}

			time.Sleep(exp - 1)
			if got := expire(c); len(got) > 0 {
				t.Fatalf("expired after %v, with an exp of %v", time.Since(began), exp)
			}
			time.Sleep(time.Until(c.NextDeadline()))
			if got := expire(c); len(got) != 1 {
				t.Fatalf("not expired after %v, with an exp of %v", time.Since(began), exp)
			}
			if late := time.Since(began) - exp; late < 0 || late >= 2*time.Millisecond {
				t.Fatalf("late by %v", late)
			}
		}
	})
}

func TestHoldLivesForADay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		c.Apply(time.Now(), granted("x", "a", 1, holdfast.MaxExp))
		time.Sleep(holdfast.MaxExp - time.Second)
		if got := expire(c); len(got) != 0 {
			t.Fatal("expired early")
		}
		left, held := c.Remaining("x", "a")
		if left != time.Second || held != holdfast.MaxExp-time.Second {
			t.Fatalf("%v left, held for %v", left, held)
		}
		time.Sleep(time.Second)
		if got := expire(c); len(got) != 1 {
			t.Fatal("did not expire")
		}
	})
}

func TestExtensionNeverShortens(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		c.Apply(time.Now(), granted("x", "a", 1, 10*time.Second))
		time.Sleep(time.Second)
		c.Apply(time.Now(), extended("x", "a", 1, 2*time.Second))
		if left, _ := c.Remaining("x", "a"); left != 9*time.Second {
			t.Fatalf("%v left after a short extension", left)
		}
		c.Apply(time.Now(), extended("x", "a", 1, 20*time.Second))
		if left, _ := c.Remaining("x", "a"); left != 20*time.Second {
			t.Fatalf("%v left after a long extension", left)
		}
	})
}

func TestUpgradedHoldExpiresWithItsNewVersion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		c.Apply(time.Now(), granted("x", "a", 1, time.Second))
		c.Apply(time.Now(), granted("x", "a", 2, time.Second))
		time.Sleep(time.Second)
		var versions []uint64
		c.Expired(10, func(_, _ string, version uint64) { versions = append(versions, version) })
		if len(versions) != 1 || versions[0] != 2 {
			t.Fatalf("expired versions: %v, want 2", versions)
		}
	})
}

// Undelivered returns only holds that no other response delivers (rule 9).
func TestOnlyUndeliveredHoldsAreRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		tokens := func(version uint64) []holdfast.Token { return []holdfast.Token{{Key: "x", Version: version}} }
		undelivered := func(version uint64, want int) {
			t.Helper()
			if unknown, _ := c.Undelivered("a", tokens(version)); len(unknown) != want {
				t.Errorf("to be revoked: %v, want %d", unknown, want)
			}
			if c.EndPending("x", "a") != (want == 1) {
				t.Errorf("version %d: revocation pending: %v", version, want != 1)
			}
		}
		c.Apply(time.Now(), granted("x", "a", 1, time.Minute))
		c.Deliver("a", tokens(1))
		c.Deliver("a", tokens(1))
		c.Apply(time.Now(), extended("x", "a", 1, time.Minute))
		undelivered(1, 0) // the other response delivers the hold
		undelivered(1, 1)

		c.Apply(time.Now(), granted("x", "a", 1, time.Minute))
		for range 3 {
			c.Deliver("a", tokens(1))
		}
		c.Apply(time.Now(), granted("x", "a", 2, time.Minute))
		c.Deliver("a", tokens(2))
		undelivered(1, 0) // it is another hold by now
		undelivered(2, 1)
		c.Apply(time.Now(), granted("x", "a", 1, time.Minute)) // the upgrade is revoked
		c.Deliver("a", tokens(1))
		undelivered(1, 0) // the owner has had this hold since before the upgrade
		undelivered(1, 0)

		c.Apply(time.Now(), granted("x", "a", 3, time.Minute))
		acknowledge(c, "x", "a")
		undelivered(3, 0) // a response that was sent before this clock started
		c.Deliver("a", tokens(3))
		undelivered(3, 0)

		c.Apply(time.Now(), granted("y", "a", 4, time.Minute))
		y := []holdfast.Token{{Key: "y", Version: 4}}
		_, l := c.leases.find(holdID{"y", "a"})
		l.deliveries = math.MaxInt32 // as if extended for years
		c.Deliver("a", y)
		c.Deliver("a", y)
		if unknown, _ := c.Undelivered("a", y); unknown != nil {
			t.Errorf("to be revoked after so many deliveries: %v", unknown)
		}
	})
}

func TestDeliverReturnsTheEarliestExpiry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		time.Sleep(time.Minute)
		c.Apply(time.Now(), granted("x", "a", 1, 3*time.Second))
		c.Apply(time.Now(), granted("y", "a", 2, 2*time.Second))
		c.Apply(time.Now(), granted("z", "a", 3, 4*time.Second))
		c.Apply(time.Now(), granted("x", "b", 4, time.Second))
		time.Sleep(500 * time.Millisecond)
		tokens := []holdfast.Token{{Key: "x", Version: 1}, {Key: "y", Version: 2}, {Key: "z", Version: 3}, {Key: "x", Version: 4}}
		if until := c.Deliver("a", tokens); time.Until(until) != 1500*time.Millisecond {
			t.Errorf("the earliest expiry is in %v", time.Until(until))
		}
		if left, held := c.Remaining("z", "a"); left != 3500*time.Millisecond || held != 500*time.Millisecond {
			t.Errorf("%v left, held for %v", left, held)
		}
		if unknown, _ := c.Undelivered("a", tokens); !slices.Equal(unknown, tokens[:3]) {
			t.Errorf("to be revoked: %v", unknown)
		}
	})
}

// After Expired has yielded a hold, a command that ends it may be in flight, until the hold is renewed.
func TestExpiredHoldHasPendingRevocation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		c.Apply(time.Now(), granted("x", "a", 1, time.Second))
		time.Sleep(time.Minute)
		if c.EndPending("x", "a") {
			t.Error("revocation pending before Expired has yielded the hold")
		}
		c.Expired(1, func(string, string, uint64) {})
		if !c.EndPending("x", "a") {
			t.Error("no revocation pending")
		}
		if left, held := c.Remaining("x", "a"); left != 0 || held != time.Minute {
			t.Errorf("%v left, held for %v", left, held)
		}
		if until := c.Deliver("a", []holdfast.Token{{Key: "x", Version: 1}}); time.Until(until) != time.Second-time.Minute {
			t.Errorf("the earliest expiry is in %v", time.Until(until))
		}
		c.Apply(time.Now(), extended("x", "a", 1, time.Second))
		if c.EndPending("x", "a") {
			t.Error("revocation pending after an extension")
		}
	})
}

// A hold may end while a call about it is in flight.
func TestHoldThatHasEnded(t *testing.T) {
	c := New()
	gone := []holdfast.Token{{Key: "x", Version: 1}}
	c.Apply(time.Now(), []holdfast.Event{{Type: holdfast.EventReleased, Key: "x", UID: "a", Version: 1}})
	if until := c.Deliver("a", gone); !until.IsZero() {
		t.Errorf("its expiry is %v", until)
	}
	if unknown, _ := c.Undelivered("a", gone); unknown != nil || c.EndPending("x", "a") {
		t.Errorf("to be revoked: %v", unknown)
	}
	if left, held := c.Remaining("x", "a"); left != 0 || held != 0 {
		t.Errorf("%v left, held for %v", left, held)
	}
	if !c.NextDeadline().IsZero() {
		t.Error("the clock still has a deadline")
	}
}

func TestEndedHoldDoesNotExpire(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, how := range []holdfast.EventType{holdfast.EventReleased, holdfast.EventForced, holdfast.EventExpired} {
			c := New()
			c.Apply(time.Now(), granted("x", "a", 1, time.Second))
			c.Apply(time.Now(), granted("y", "a", 1, time.Second))
			c.Apply(time.Now(), []holdfast.Event{{Type: how, Key: "x", UID: "a", Version: 1}})
			if left, held := c.Remaining("x", "a"); left != 0 || held != 0 {
				t.Fatalf("%s: %v left, held for %v", how, left, held)
			}
			time.Sleep(2 * time.Second)
			if got := expire(c); len(got) != 1 || got[0] != "y" {
				t.Fatalf("%s: expired: %v, want y", how, got)
			}
			if !c.NextDeadline().IsZero() {
				t.Fatalf("%s: a deadline is left", how)
			}
		}
	})
}

// If the clock ignored a new type of event, some holds might never expire.
func TestUnknownEventPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("an event of an unknown type was ignored")
		}
	}()
	New().Apply(time.Now(), []holdfast.Event{{Type: "renamed", Key: "x", UID: "a", Version: 1}})
}

func TestExpiredIsBoundedAndInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		c.Apply(time.Now(), granted("late", "a", 1, 3*time.Second))
		c.Apply(time.Now(), granted("first", "a", 2, 1*time.Second))
		c.Apply(time.Now(), granted("second", "a", 3, 2*time.Second))
		time.Sleep(time.Minute)
		var keys []string
		note := func(key, _ string, _ uint64) { keys = append(keys, key) }
		c.Expired(2, note)
		c.Expired(2, note)
		New().Expired(2, note) // nothing
		if len(keys) != 3 || keys[0] != "first" || keys[1] != "second" || keys[2] != "late" {
			t.Fatalf("expired: %v", keys)
		}
		// Their end is not confirmed, so Expired yields them again.
		c.Expired(3, note)
		if len(keys) != 3 {
			t.Fatal("yielded again at once")
		}
		time.Sleep(expiryRetryInterval)
		c.Expired(3, note)
		if len(keys) != 6 {
			t.Fatal("not yielded again")
		}
	})
}

// Some of the holds are extended or released before.
func TestManyHoldsExpireInOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		const many = 97
		for i := range many {
			n := i * 31 % many // in no order
			c.Apply(time.Now(), granted(strconv.Itoa(n), "a", 1, time.Duration(1+n)*time.Second))
			switch n % 3 {
			case 1:
				c.Apply(time.Now(), []holdfast.Event{{Type: holdfast.EventReleased, Key: strconv.Itoa(n), UID: "a", Version: 1}})
			case 2:
				c.Apply(time.Now(), extended(strconv.Itoa(n), "a", 1, time.Duration(1+n+many)*time.Second))
			}
		}
		want := make([]string, 0, many)
		for n := 0; n < many; n += 3 {
			want = append(want, strconv.Itoa(n))
		}
		for n := 2; n < many; n += 3 {
			want = append(want, strconv.Itoa(n))
		}
		time.Sleep(time.Hour)
		if got := expire(c); !slices.Equal(got, want) {
			t.Errorf("expired: %v\n   want: %v", got, want)
		}
	})
}

func TestEndOfEachHoldIsReportedOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := New()
		var ended []time.Duration
		c.OnEnd = func(held time.Duration) { ended = append(ended, held) }
		released := []holdfast.Event{{Type: holdfast.EventReleased, Key: "x", UID: "a", Version: 2}}
		c.Apply(time.Now(), granted("x", "a", 1, time.Minute))
		c.Apply(time.Now(), extended("x", "a", 1, time.Minute))
		c.Apply(time.Now(), granted("x", "a", 2, time.Minute))
		time.Sleep(time.Second)
		c.Apply(time.Now(), released)
		c.Apply(time.Now(), released)
		if want := []time.Duration{time.Second}; !slices.Equal(ended, want) {
			t.Errorf("ended after %v, want %v", ended, want)
		}
	})
}

func TestNewLeaderRenewsAllHolds(t *testing.T) {
	for name, atOnce := range map[string]bool{"in one go": true, "when they are asked for": false} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, func(t *testing.T) { testNewLeader(t, atOnce) }) })
	}
}

func testNewLeader(t *testing.T, atOnce bool) {
	holds := []holdfast.Hold{
		{Key: "x", UID: "b", Version: 2, Exp: time.Minute}, {Key: "x", UID: "a", Version: 1, Exp: 2 * time.Minute}, {Key: "y", UID: "a", Version: 3, Exp: time.Hour},
	}
	c := NewLeader(func(key, uid string) *holdfast.Hold {
		for i := range holds {
			if holds[i].Key == key && holds[i].UID == uid {
				return &holds[i]
			}
		}
		return nil
	})
	inheritAll := func() {
		for _, h := range holds {
			time.Sleep(time.Second) // a slow machine
			c.Inherit(&h)
		}
		c.Inherit(&holdfast.Hold{Key: "z", UID: "a", Exp: time.Second}) // has ended in the meantime
		c.AllInherited()
	}
	began := time.Now()
	if atOnce {
		inheritAll()
	}
	time.Sleep(10 * time.Second)
	for _, h := range holds {
		passed := time.Since(began)
		if left, held := c.Remaining(h.Key, h.UID); left != h.Exp-passed || held != passed {
			t.Errorf("%s of %s has %v left after %v, held for %v", h.Key, h.UID, left, passed, held)
		}
		token := []holdfast.Token{{Key: h.Key, Version: h.Version}}
		c.Deliver(h.UID, token)
		if revoked, _ := c.Undelivered(h.UID, token); revoked != nil {
			t.Errorf("revoked as undelivered: %v", revoked)
		}
	}
	if !atOnce {
		inheritAll()
	}
	for _, want := range holds {
		if next := c.NextDeadline(); next.Sub(began) != want.Exp {
			t.Errorf("%s of %s expires after %v", want.Key, want.UID, next.Sub(began))
		}
		time.Sleep(time.Until(c.NextDeadline()) - 1)
		if got := expire(c); len(got) != 0 {
			t.Errorf("expired early: %v", got)
		}
		time.Sleep(time.Nanosecond)
		if got := expire(c); len(got) != 1 || got[0] != want.Key {
			t.Errorf("%v expired, not %s of %s", got, want.Key, want.UID)
		}
	}
	if !c.NextDeadline().IsZero() {
		t.Error("a hold is left")
	}
}

// acknowledge marks a hold as inherited from an earlier leader.
func acknowledge(c *Clock, key, uid string) {
	_, l := c.leases.find(holdID{key, uid})
	l.presumedDelivered = true
}
