package redisstore

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// The state of a lock includes when its owner last renewed it, and when the next renewal is due.
func TestOwnersAreHeardOf(t *testing.T) {
	server := redistest.Start(t)
	s := openQuick(t, server.URL())
	token := lock(t, s, "a", "x", time.Hour)
	heard := func() (heard, due time.Duration) {
		t.Helper()
		state, err := s.Get(t.Context(), "x")
		if err != nil || len(state.Holders) != 1 {
			t.Fatalf("got %+v, %v, want one holder", state, err)
		}
		return state.Holders[0].Heard, state.Holders[0].Due
	}
	redistest.Eventually(t, "some time has passed since the lock", func() bool {
		since, due := heard()
		return since > 300*time.Millisecond && due == 20*time.Minute-since
	})
	before := time.Now()
	extension := holdfast.ExtendRequest{UID: "a", Tokens: []holdfast.Token{token}, Exp: time.Minute} // shorter than the hold lasts
	if extended, err := s.Extend(t.Context(), extension); err != nil || len(extended.Tokens) != 1 {
		t.Fatalf("extend: got %+v, %v", extended, err)
	}
	if since, _ := heard(); since > time.Since(before)+10*time.Millisecond {
		t.Errorf("heard of %v ago, want less than %v: the owner has extended its hold", since, time.Since(before))
	}
}

// A forced release of abandoned locks relies on the time of the last renewal, which Redis keeps in
// u:KEY if the renewal was shorter than the hold's TTL.
func TestShorterRenewalIsRememberedUntilTheHoldExpires(t *testing.T) {
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	share := func(uid string, exp time.Duration) {
		t.Helper()
		keys := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}
		if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: keys, Exp: exp}); err != nil {
			t.Fatal(err)
		}
	}
	share("a", 4*time.Hour)
	share("a", time.Hour)
	// Another owner's retry and shorter renewal write to the same set, and must not shorten its life.
	share("b", 2*time.Minute)
	share("b", time.Minute)
	ttl, err := time.ParseDuration(server.Do("PTTL", "{holdfast}:u:x") + "ms")
	if err != nil || ttl < 4*time.Hour {
		t.Errorf("the time of the renewal is kept for %v (%v), want at least the hold's TTL of 4h", ttl, err)
	}
}

func TestNotesOfAFreeKeyExpireAfterTenMinutes(t *testing.T) {
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	lock(t, s, "a", "x", 4*time.Hour)
	token := lock(t, s, "a", "x", time.Hour)
	server.Do("ZADD", "{holdfast}:u:x", "1", "confirmed") // a note that outlives the hold
	if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: []holdfast.Token{token}}); err != nil {
		t.Fatal(err)
	}
	ttl, err := time.ParseDuration(server.Do("PTTL", "{holdfast}:u:x") + "ms")
	if err != nil || ttl <= 0 || ttl > 10*time.Minute {
		t.Errorf("the notes are kept for %v (%v), want up to 10m", ttl, err)
	}
}

func TestUpgradeWithAShorterTTLCountsAsARenewal(t *testing.T) {
	s := openOver(t, redistest.Start(t).URL())
	shared := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: shared, Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	sinceRenewal := func() time.Duration {
		state, err := s.Get(t.Context(), "x")
		if err != nil || len(state.Holders) != 1 {
			t.Fatalf("got %+v, %v, want one holder", state, err)
		}
		return state.Holders[0].Heard
	}
	redistest.Eventually(t, "some time has passed since the lock", func() bool { return sinceRenewal() > 300*time.Millisecond })
	before := time.Now()
	lock(t, s, "a", "x", time.Minute)
	if got := sinceRenewal(); got > time.Since(before)+10*time.Millisecond {
		t.Errorf("the last renewal was %v ago, want at most %v", got, time.Since(before))
	}
}

// A version that is ahead of the clock does not tell when the upgrade happened. The time of the
// earlier grant must not be reported instead, or a forced release would take the owner for dead.
func TestTimeOfAnUpgradeIsUnknownWhileVersionsAreAheadOfTheClock(t *testing.T) {
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	server.Do("SET", "{holdfast}:last", strconv.FormatInt(time.Now().Add(time.Hour).UnixMicro(), 10))
	holder := func() holdfast.Holder {
		state, err := s.Get(t.Context(), "x")
		if err != nil || len(state.Holders) != 1 {
			t.Fatalf("got %+v, %v, want one holder", state, err)
		}
		return state.Holders[0]
	}
	shared := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: shared, Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	if h := holder(); h.Due <= 0 {
		t.Errorf("before the upgrade: got %+v, want a due time", h)
	}
	lock(t, s, "a", "x", time.Minute)
	if h := holder(); h.Heard != 0 || h.Due != 0 {
		t.Errorf("after the upgrade: got %+v, want no time of a renewal and no due time", h)
	}
	lock(t, s, "a", "x", time.Minute)
	if h := holder(); h.Due <= 0 {
		t.Errorf("after a renewal: got %+v, want a due time", h)
	}
}

// These renewals do not move the deadline, so the replayed hold alone does not tell their time.
func TestFailoverKeepsTheTimeOfTheLastRenewal(t *testing.T) {
	t.Parallel()
	d := startTwoServers(t)
	lock(t, d.a, "first", "abandoned", time.Hour)
	lock(t, d.a, "first", "shorter", time.Hour)
	token := lock(t, d.a, "first", "value", time.Hour)
	replica := staleReplica(t, d.primary)
	redistest.Eventually(t, "some time has passed since the locks", func() bool { return onlyHolder(t, d.a, "value").Heard > time.Second })
	before := time.Now()
	lock(t, d.b, "first", "shorter", time.Minute)
	mustUpdate(t, d.b, storeapi.Update{Token: token, NewNote: "new"})
	d.failOver(replica)
	for key, want := range map[string]bool{"abandoned": false, "shorter": true, "value": true} {
		heard := onlyHolder(t, d.a, key).Heard
		if got := heard < time.Since(before)+100*time.Millisecond; got != want {
			t.Errorf("%s: the last renewal was %v ago; want one in the last %v: %t", key, heard, time.Since(before), want)
		}
	}
}

func TestReplayInAnyOrderKeepsTheTimeOfTheLastRenewal(t *testing.T) {
	t.Parallel()
	earlier := func(age time.Duration, kind changeKind, exp time.Duration) change {
		c := replayed(kind, "", holdfast.Hold{Mode: holdfast.Exclusive, Exp: exp})
		c.repliedAt = -age.Microseconds()
		return c
	}
	grant := earlier(30*time.Minute, granted, time.Hour)
	for _, changes := range [][]change{
		{grant, earlier(10*time.Minute, extended, time.Minute)},
		{grant, earlier(20*time.Minute, extended, 4*time.Hour), earlier(10*time.Minute, extended, time.Hour)},
	} {
		inEveryOrder(t, changes, func(h holdfast.Holder) error {
			if h.Heard > 11*time.Minute {
				return fmt.Errorf("the last renewal was %v ago, want at most about 10m", h.Heard)
			}
			return nil
		})
	}
}

func TestTimeOfAReplayedRenewalIsKeptForAsLongAsItsHold(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	r := newReplayer(t, server, "here")
	for _, step := range []struct {
		kind      changeKind
		exp, want time.Duration
	}{
		{extended, time.Minute, 10 * time.Minute}, // the grant may never arrive
		{granted, time.Hour, 70 * time.Minute},
		{extended, 4 * time.Hour, 250 * time.Minute},
	} {
		r.step("more", replayed(step.kind, "x", holdfast.Hold{Mode: holdfast.Exclusive, Exp: step.exp}))
		ttl, err := time.ParseDuration(server.Do("PTTL", "{holdfast}:u:x") + "ms")
		if err != nil || (ttl-step.want).Abs() > time.Minute {
			t.Errorf("%v for %v: the time of the renewal is kept for %v (%v), want about %v", step.kind, step.exp, ttl, err, step.want)
		}
	}
}

func TestRedisClientIsNeverOverdue(t *testing.T) {
	s := openOver(t, redistest.Start(t).URL())
	lock(t, s, "redis-client/web-1/mmenjtnmrf5wb1", "x", time.Hour)
	state, err := s.Get(t.Context(), "x")
	if err != nil || len(state.Holders) != 1 || state.Holders[0].Due != 0 {
		t.Errorf("got %+v, %v, want one holder with no due time", state, err)
	}
}
