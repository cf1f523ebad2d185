package redisstore

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// claiming is a request whose server is about to claim the grant, over a slow connection.
type claiming struct {
	s, other   *Store
	waiter     *waiter
	disconnect context.CancelCauseFunc
	answer     chan error
	repeated   chan error // results of the retries of the same request
}

var errDisconnected = errors.New("the client has disconnected")

// startClaim grants x to b, while `more` duplicates of the request are waiting too.
func startClaim(t *testing.T, more int, before func(*Store)) *claiming {
	t.Helper()
	server := redistest.Start(t)
	c := &claiming{answer: make(chan error, 1), repeated: make(chan error, 1)}
	c.s = openOver(t, "redis://"+slowProxy(t, server.Addr(), 100*time.Millisecond, 0))
	c.other = openOver(t, server.URL())
	before(c.other)
	a, err := c.other.Lock(t.Context(), sharing("a"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, disconnect := context.WithCancelCause(t.Context())
	c.disconnect = disconnect
	go func() { c.answer <- c.lock(ctx) }()
	redistest.Eventually(t, "b waits", func() bool { return isQueued(t, c.other, "b", "x") && c.s.hasPosition("b") })
	c.s.waiters.mu.Lock()
	for _, c.waiter = range c.s.waiters.byTicket {
	}
	c.s.waiters.mu.Unlock()
	for range more {
		go func() { c.repeated <- c.lock(t.Context()) }()
	}
	redistest.Eventually(t, "all wait", func() bool {
		c.s.waiters.mu.Lock()
		defer c.s.waiters.mu.Unlock()
		return c.waiter.requests == 1+more
	})
	time.Sleep(time.Duration(more) * 250 * time.Millisecond) // wait until Redis has replied to the retries
	unlock(t, c.other, "a", a.Tokens[0])
	redistest.Eventually(t, "b claims its grant", func() bool { return len(c.waiter.claiming) == 1 })
	return c
}

func (c *claiming) lock(ctx context.Context) error {
	_, err := c.s.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute, Wait: time.Minute})
	return err
}

func sharing(uid string) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}, Exp: time.Minute}
}

// leave disconnects the client, and checks its response.
func (c *claiming) leave(t *testing.T) {
	t.Helper()
	c.disconnect(errDisconnected)
	select {
	case err := <-c.answer:
		if !errors.Is(err, errDisconnected) {
			t.Errorf("got %v, want %v", err, errDisconnected)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the disconnected request got no answer")
	}
}

func (c *claiming) holders(t *testing.T) []holdfast.Holder {
	t.Helper()
	state, err := c.other.Get(t.Context(), "x")
	if err != nil {
		t.Fatal(err)
	}
	return state.Holders
}

// A client that disconnects during the claim of its grant leaves no hold behind.
func TestDisconnectDuringClaimRevokesGrant(t *testing.T) {
	t.Parallel()
	c := startClaim(t, 0, func(*Store) {})
	c.leave(t)
	if holders := c.holders(t); len(holders) > 0 {
		t.Errorf("x is held by %+v, want no holder", holders)
	}
}

// The wait times out, and two things happen before the waiter has left the queue: the request is
// granted, and its client disconnects. The grant must be revoked.
func TestDisconnectAfterTimeoutRevokesLastMomentGrant(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, other := openOver(t, server.URL()), openOver(t, server.URL())
	c := &claiming{s: s, other: other, answer: make(chan error, 1)}
	token := lock(t, other, "a", "x", time.Minute)
	for range cap(s.waiters.leaving) { // delays the leave script
		s.waiters.leaving <- struct{}{}
	}
	ctx, disconnect := context.WithCancelCause(t.Context())
	c.disconnect = disconnect
	go func() {
		_, err := s.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Minute, Wait: time.Millisecond})
		c.answer <- err
	}()
	redistest.Eventually(t, "b is queued", func() bool { return isQueued(t, other, "b", "x") })
	redistest.Eventually(t, "the wait of b has timed out", func() bool {
		s.waiters.mu.Lock()
		defer s.waiters.mu.Unlock()
		return len(s.waiters.byTicket) == 0
	})
	unlock(t, other, "a", token)
	disconnect(errDisconnected)
	for range cap(s.waiters.leaving) {
		<-s.waiters.leaving
	}
	c.leave(t)
	if holders := c.holders(t); len(holders) > 0 {
		t.Errorf("x is held by %+v, want no holder", holders)
	}
}

// The owner keeps the shared hold from before an upgrade.
func TestDisconnectDuringClaimRevokesUpgradeOnly(t *testing.T) {
	t.Parallel()
	var grant holdfast.Grant
	c := startClaim(t, 0, func(s *Store) {
		var err error
		if grant, err = s.Lock(t.Context(), sharing("b")); err != nil {
			t.Fatal(err)
		}
	})
	c.leave(t)
	if holders := c.holders(t); len(holders) != 1 || holders[0].Mode != holdfast.Shared || holders[0].Version != grant.Tokens[0].Version {
		t.Errorf("x is held by %+v, want the shared hold %+v", holders, grant)
	}
}

// upgradeUndelivered upgrades the shared hold of b on x for an hour, and returns the arguments that revoke the upgrade.
func upgradeUndelivered(t *testing.T, s *Store) (revocationArgs []string) {
	t.Helper()
	reply, err := runLock(s, []string{"b", millis(time.Hour), "", "", "", "x", "x"})
	if err != nil || status(reply) != statusGranted {
		t.Fatalf("upgrade: got %v, %v, want a grant", reply, err)
	}
	return revocation("b", "x\x00x", reply)
}

// When an upgrade is revoked, the restored shared hold has its own TTL again, not the TTL of the
// upgrade. If requests are waiting for the hold, Redis tells their servers when it expires. They
// need not wait for their next heartbeat.
func TestSharedHoldExpiresAfterRevokedUpgrade(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	req := sharing("b")
	req.Exp = 900 * time.Millisecond
	if _, err := s.Lock(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	args := upgradeUndelivered(t, s)
	granted := startWaiting(t, s, "c", "x")
	messages := wakeups(t, s)
	revoked := time.Now()
	if _, err := s.revoke(args); err != nil {
		t.Fatal(err)
	}
	wantGrant(t, "c is granted", granted)
	if message := <-messages; message != "+900" { // the next message is the grant of c
		t.Errorf("got the message %q, want +900", message)
	}
	if took := time.Since(revoked); took < req.Exp {
		t.Errorf("the shared hold expired after %v, want %v at least", took, req.Exp)
	}
}

// An upgrade may be revoked after the shared hold would have expired. The server must then check at once when the shared hold
// expires.
func TestServerKnowsExpiryAfterReservedUpgrade(t *testing.T) {
	s := bare(t, redistest.Start(t), "here")
	s.options.GracePeriod = 10 * time.Millisecond
	if _, err := s.Lock(t.Context(), sharing("b")); err != nil {
		t.Fatal(err)
	}
	args := upgradeUndelivered(t, s)
	s.nextExpiry.Store(math.MaxInt64)
	ctx, end := context.WithCancelCause(t.Context())
	end(storeapi.ErrMayReconnect)
	if err := s.revokeUndelivered(ctx, args); err != storeapi.ErrMayReconnect {
		t.Errorf("got %v, want %v", err, storeapi.ErrMayReconnect)
	}
	s.tasks.Wait()
	if next := s.untilExpiry(); next > time.Second {
		t.Errorf("the server checks for expired holds in %v, want at once", next)
	}
}

// An owner that does not know of an upgrade may have unlocked the shared hold, or may not know of the shared hold either. Then
// the shared hold must end with the upgrade, since its owner will not unlock it. Otherwise it must stay.
func TestRevokedUpgradeLeavesNoHoldWithoutOwner(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := bare(t, server, "here")
	lockShared := func() (token holdfast.Token, revocationArgs []string) {
		t.Helper()
		reply, err := runLock(s, []string{"b", "60000", "", "", "", "0", "x"})
		if err != nil || status(reply) != statusGranted {
			t.Fatalf("shared lock: got %v, %v, want a grant", reply, err)
		}
		version, _ := reply[2].AsInt64()
		return holdfast.Token{Key: "x", Version: uint64(version)}, revocation("b", "0\x00x", reply)
	}
	revoke := func(s *Store, args []string) {
		t.Helper()
		if _, err := s.revoke(args); err != nil {
			t.Fatal(err)
		}
	}
	unlockUnknown := func(s *Store, token holdfast.Token) {
		t.Helper()
		var returned []holdfast.Token
		keys, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "b", Tokens: []holdfast.Token{token}, Returned: &returned})
		if err != nil || len(keys) > 0 || len(returned) > 0 {
			t.Errorf("unlock of an upgraded hold: got %v, %v, returned %v, want none", keys, err, returned)
		}
	}
	type upgraded struct {
		shared, lost                        holdfast.Token // lost is from before the shared hold
		sharedRevocation, upgradeRevocation []string
	}
	for name, test := range map[string]struct {
		change  func(*upgraded)
		holders int
	}{
		"its owner keeps it": {func(*upgraded) {}, 1},
		"it is unlocked":     {func(u *upgraded) { unlockUnknown(s, u.shared) }, 0},
		"it is unlocked, and then a token from before": {func(u *upgraded) {
			unlockUnknown(s, u.shared)
			unlockUnknown(s, u.lost)
		}, 0},
		"a token from before is unlocked": {func(u *upgraded) { unlockUnknown(s, u.lost) }, 1},
		"its grant is undelivered, too":   {func(u *upgraded) { revoke(s, u.sharedRevocation) }, 0},
		"its grant is undelivered, too, and revoked later": {func(u *upgraded) {
			revoke(s, u.upgradeRevocation)
			revoke(s, u.sharedRevocation)
		}, 0},
		"it is unlocked, and locked again": {func(u *upgraded) {
			unlockUnknown(s, u.shared)
			lockShared()
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var u upgraded
			u.lost, _ = lockShared()
			if _, err := s.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil {
				t.Fatal(err)
			}
			u.shared, u.sharedRevocation = lockShared()
			u.upgradeRevocation = upgradeUndelivered(t, s)
			test.change(&u)
			revoke(s, u.upgradeRevocation)
			state, err := s.Get(t.Context(), "x")
			if err != nil {
				t.Fatal(err)
			}
			if len(state.Holders) != test.holders {
				t.Errorf("x is held by %+v, want %d holders", state.Holders, test.holders)
			}
			if _, err := s.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A grant stays if it was delivered to another client of the owner, which has sent the same request to this
// server or to another one.
func TestDisconnectDuringClaimKeepsDeliveredGrant(t *testing.T) {
	t.Parallel()
	for name, more := range map[string]int{"same server": 1, "another server": 0} {
		t.Run(name, func(t *testing.T) {
			c := startClaim(t, more, func(*Store) {})
			if more == 0 {
				c.repeated <- (&claiming{s: c.other}).lock(t.Context())
			}
			c.leave(t)
			wantGrant(t, "the repeated request is granted", c.repeated)
			if holders := c.holders(t); len(holders) != 1 || holders[0].UID != "b" {
				t.Errorf("x is held by %+v, want b", holders)
			}
		})
	}
}

// A client that disconnects while its request is granted at once leaves no hold behind either.
func TestDisconnectDuringLockRevokesGrant(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, other := openOver(t, "redis://"+slowProxy(t, server.Addr(), 100*time.Millisecond, 0)), openOver(t, server.URL())
	one, two := holdfast.Keys("x"), holdfast.Keys("x", "y")
	share := sharing("b").Keys
	for name, test := range map[string]struct {
		before, asks []holdfast.Ask
		wait         time.Duration
		batched      bool
	}{
		"one key":               {asks: one},
		"in a batch":            {asks: one, batched: true},
		"several keys":          {asks: two},
		"with a wait":           {asks: one, wait: time.Minute},
		"shared":                {asks: share},
		"an upgrade":            {before: share, asks: one},
		"what it held before":   {before: one, asks: one},
		"one held, one new":     {before: one, asks: two},
		"the same, with a wait": {before: one, asks: two, wait: time.Minute},
		"several, after others": {asks: two, batched: true},
	} {
		t.Run(name, func(t *testing.T) {
			var held holdfast.Grant
			if test.before != nil {
				var err error
				if held, err = other.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: test.before, Exp: time.Minute}); err != nil {
					t.Fatal(err)
				}
			}
			if test.batched {
				for i := range 4 * maxBatchesInFlight {
					go s.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(string(rune('0' + i))), Exp: time.Minute})
				}
				redistest.Eventually(t, "others ask", func() bool {
					s.batcher.mu.Lock()
					defer s.batcher.mu.Unlock()
					return s.batcher.batches > 0
				})
			}
			ctx, disconnect := context.WithCancelCause(t.Context())
			time.AfterFunc(20*time.Millisecond, func() { disconnect(errDisconnected) })
			_, err := s.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: test.asks, Exp: time.Minute, Wait: test.wait})
			if !errors.Is(err, errDisconnected) {
				t.Errorf("got %v, want %v", err, errDisconnected)
			}
			for _, key := range []string{"x", "y"} {
				state, err := other.Get(t.Context(), key)
				if err != nil {
					t.Fatal(err)
				}
				var want []holdfast.Token
				if test.before != nil && key == "x" {
					want = held.Tokens
				}
				if len(state.Holders) != len(want) || len(want) == 1 && state.Holders[0].Version != want[0].Version {
					t.Errorf("%s is held by %+v, and not %v", key, state.Holders, want)
				}
				if _, err := other.Force(t.Context(), holdfast.ForceRequest{Key: key}); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
