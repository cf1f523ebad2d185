package redisstore

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// behindProxy returns a store whose connections can be stalled, and another one.
func behindProxy(t *testing.T) (s, other *Store, proxy *redistest.Proxy) {
	t.Helper()
	server := redistest.Start(t)
	proxy = redistest.NewProxy(t, server)
	s, other = openQuick(t, proxy.URL()), openQuick(t, server.URL())
	unlock(t, s, "warm", lock(t, s, "warm", "warm", time.Minute)) // loads the scripts, as in normal operation
	return s, other, proxy
}

// lockEventually retries a lock request until Redis replies.
func lockEventually(t *testing.T, s *Store, uid, key string) (token holdfast.Token) {
	t.Helper()
	redistest.Eventually(t, uid+" locks "+key, func() bool {
		grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Minute})
		if err == nil {
			token = grant.Tokens[0]
		}
		return err == nil
	})
	return token
}

func holders(t *testing.T, s *Store, key string) []holdfast.Holder {
	t.Helper()
	state, err := s.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	return state.Holders
}

// wantUnknown checks that err reports a Redis timeout with an unknown outcome.
func wantUnknown(t *testing.T, what string, err error) {
	t.Helper()
	if !outcomeUnknown(err) {
		t.Fatalf("%s without an answer of Redis: got %v, want an unknown outcome", what, err)
	}
}

// An unlock is delayed in the network, and its owner locks the key again, at any server. The hold must stay when the unlock
// arrives, and when the server repeats it.
func TestLateUnlockEndsNoNewerLock(t *testing.T) {
	t.Parallel()
	for name, sameServer := range map[string]bool{"same server": true, "another server": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, other, proxy := behindProxy(t)
			token := lock(t, s, "me", "door", time.Minute)
			deliver := proxy.Stall(true, true)
			_, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "me", Tokens: []holdfast.Token{token}})
			wantUnknown(t, "unlock", err)
			again := other
			if sameServer {
				again = s
			}
			token = lockEventually(t, again, "me", "door")
			deliver()
			redistest.Eventually(t, "the server has repeated the unlock", func() bool { return !s.retries.any() })
			if held := holders(t, other, "door"); len(held) != 1 || held[0].Version != token.Version {
				t.Errorf("door is held by %+v, want me with %v", held, token)
			}
		})
	}
}

// A lost unlock must take effect once Redis is reachable again.
func TestLostUnlockIsRepeated(t *testing.T) {
	t.Parallel()
	s, other, proxy := behindProxy(t)
	token := lock(t, s, "me", "door", time.Minute)
	if _, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "me", Tokens: []holdfast.Token{token}, Exp: time.Minute}); err != nil {
		t.Fatal(err)
	}
	key := lock(t, s, "client", "key", time.Minute)
	proxy.Stall(true, true)
	_, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "me", Tokens: []holdfast.Token{token}})
	wantUnknown(t, "unlock", err)
	_, err = servicetest.Update(t.Context(), s, []storeapi.Update{{UID: "client", Token: key, Release: true}})
	wantUnknown(t, "release", err)
	redistest.Eventually(t, "door and key are free", func() bool { return len(holders(t, other, "door"))+len(holders(t, other, "key")) == 0 })
}

// The client may read the new key through another server, and then rely on it.
func TestNewHoldOfALostTransactionStays(t *testing.T) {
	t.Parallel()
	s, other, proxy := behindProxy(t)
	from := lock(t, s, "me", "from", time.Minute)
	free := storeapi.Transaction{Owner: "new", Changes: []storeapi.Update{{Token: holdfast.Token{Key: "to"}}}}
	if done, err := s.Transact(t.Context(), free); err != nil || !done.Done { // from now on, Redis knows the script
		t.Fatal(done, err)
	}
	proxy.Stall(false, true)
	_, err := s.Transact(t.Context(), storeapi.Transaction{Owner: "new", Changes: []storeapi.Update{
		{Token: holdfast.Token{Key: "to"}, Exp: time.Hour}, {UID: "me", Token: from, Release: true},
	}})
	wantUnknown(t, "transaction", err)
	if held := holders(t, other, "from"); len(held) > 0 {
		t.Fatalf("the transaction has not reached Redis: from is held by %+v", held)
	}
	var cleanedUp atomic.Bool
	s.retryInBackground(func() error { // runs after any cleanup of the transaction
		_, err := s.Check(t.Context(), []string{"to"})
		cleanedUp.Store(err == nil)
		return err
	})
	redistest.Eventually(t, "the server has reconnected", cleanedUp.Load)
	if held := holders(t, other, "to"); len(held) != 1 {
		t.Errorf("to is held by %+v, want the transaction's owner", held)
	}
}

// A lock request is delayed in the network. Its client retries, gets the lock, and unlocks it. Then
// the first request arrives, and must not be granted.
func TestLateLockRequestIsNotGranted(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]time.Duration{"without a wait": 0, "with a wait": time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, other, proxy := behindProxy(t)
			deliver := proxy.Stall(true, true)
			_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "she", Keys: holdfast.Keys("gate"), Exp: time.Hour, Wait: wait})
			wantUnknown(t, "lock", err)
			unlock(t, other, "she", lockEventually(t, other, "she", "gate"))
			deliver()
			if held := holders(t, other, "gate"); len(held) > 0 {
				t.Errorf("gate is held by %+v, although its owner has unlocked it", held)
			}
		})
	}
}

// A server dies while a lock request waits in Redis.
func TestRequestOfDeadServerIsNotGranted(t *testing.T) {
	t.Parallel()
	s, other, proxy := behindProxy(t)
	deliver := proxy.Stall(true, true)
	go s.Lock(context.Background(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("key"), Exp: time.Hour})
	time.Sleep(4 * maxStartDelay)
	s.kill()
	deliver()
	if held := holders(t, other, "key"); len(held) > 0 {
		t.Errorf("key is held by %+v, although its server died before the grant", held)
	}
}

// Redis stalls for most of the call timeout. All calls must still succeed: those that were already
// sent, those that were waiting for a batch, and those that arrived later.
func TestShortStallRefusesNoRequest(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s, err := openStore(t.Context(), Options{URL: server.URL(), Timeout: 8 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	unlock(t, s, "warm", lock(t, s, "warm", "warm", time.Minute))
	server.Pause()
	const calls = 24
	answers := make(chan error, calls)
	for i := range calls {
		if i == calls/2 {
			time.Sleep(s.options.Timeout / 4)
		}
		req := holdfast.LockRequest{UID: fmt.Sprint("u", i), Keys: holdfast.Keys(fmt.Sprint("k", i)), Exp: time.Minute}
		if i%4 == 0 {
			req.Wait = time.Minute
		}
		go func() {
			_, err := s.Lock(t.Context(), req)
			answers <- err
		}()
		time.Sleep(5 * time.Millisecond) // so that they are not all sent in the first batch
	}
	time.Sleep(s.options.Timeout * 11 / 20) // together 80%
	server.Resume()
	for range calls {
		if err := <-answers; err != nil {
			t.Error(err)
		}
	}
}

// A client disconnects while Redis is silent. Its request must not be granted later.
func TestClientGivesUpWhileRedisIsSilent(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := openQuick(t, server.URL())
	unlock(t, s, "warm", lock(t, s, "warm", "warm", time.Minute))
	for _, silence := range []time.Duration{500 * time.Millisecond, 2500 * time.Millisecond} {
		for _, req := range []holdfast.LockRequest{
			{Keys: holdfast.Keys("one")},
			{Keys: holdfast.Keys("one"), Wait: time.Minute},
			{Keys: holdfast.Keys("one", "two")},
		} {
			req.UID, req.Exp = "me", time.Hour
			server.Pause()
			ctx, giveUp := context.WithTimeout(t.Context(), silence/2)
			answered := make(chan error, 1)
			go func() {
				_, err := s.Lock(ctx, req)
				answered <- err
			}()
			time.Sleep(silence)
			server.Resume()
			if err := <-answered; err == nil {
				t.Errorf("a cancelled lock request has succeeded")
			}
			giveUp()
			redistest.Eventually(t, "nothing is left to do", func() bool { return s.Ready(t.Context()) == nil && !s.retries.any() })
			for _, key := range []string{"one", "two"} {
				if held := holders(t, s, key); len(held) > 0 {
					t.Fatalf("%v of silence, %+v: %s is held by %+v", silence, req, key, held)
				}
			}
		}
	}
}

// Redis grants a request, but its reply is lost. The grant is revoked. If the owner has retried the
// request in the meantime, the hold remains.
func TestGrantWithLostAnswerIsRevoked(t *testing.T) {
	t.Parallel()
	one, two := holdfast.Keys("x"), holdfast.Keys("x", "y")
	for name, test := range map[string]struct {
		keys           []holdfast.Ask
		batched, again bool
		waits          bool // the request waits for another owner's unlock, so the lost reply is that of the claim
	}{
		"one key":             {keys: one},
		"several keys":        {keys: two},
		"in a batch":          {keys: one, batched: true},
		"after a wait":        {keys: one, waits: true},
		"asked for again":     {keys: one, again: true},
		"several, asked for":  {keys: two, again: true},
		"in a batch, and for": {keys: one, batched: true, again: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, other, proxy := behindProxy(t)
			req := holdfast.LockRequest{UID: "me", Keys: test.keys, Exp: time.Hour}
			var before holdfast.Token
			if test.waits {
				token := lock(t, other, "you", "x", time.Minute)
				granted := startWaiting(t, s, "warm", "x")
				unlock(t, other, "you", token)
				wantGrant(t, "the first request", granted)
				if _, err := other.Force(t.Context(), holdfast.ForceRequest{Key: "x"}); err != nil {
					t.Fatal(err)
				}
				before = lock(t, other, "you", "x", time.Minute)
				req.Wait = time.Minute
			}
			answered := make(chan error, 1)
			start := func() {
				go func() {
					_, err := s.Lock(t.Context(), req)
					answered <- err
				}()
			}
			if test.waits {
				start()
				redistest.Eventually(t, "the request waits", func() bool { return isQueued(t, other, "me", "x") && s.hasPosition("me") })
			}
			if test.batched {
				s.batcher.mu.Lock()
				s.batcher.singles = maxBatchesInFlight
				s.batcher.mu.Unlock()
				unlock(t, s, "warm", lock(t, s, "warm", "warm", time.Minute)) // as above
			}
			proxy.Stall(false, true)
			if test.waits {
				unlock(t, other, "you", before)
				s.wakeAll() // the message is lost, too
			} else {
				start()
			}
			redistest.Eventually(t, "Redis has granted the request", func() bool {
				held := holders(t, other, "x")
				return len(held) == 1 && held[0].UID == "me"
			})
			if test.again {
				if _, err := other.Lock(t.Context(), req); err != nil {
					t.Fatal(err)
				}
			}
			wantUnknown(t, "lock", <-answered)
			if !test.again {
				redistest.Eventually(t, "the grant is revoked", func() bool { return len(holders(t, other, "x"))+len(holders(t, other, "y")) == 0 })
				return
			}
			redistest.Eventually(t, "nothing is left to do", func() bool { return !s.retries.any() })
			if held := holders(t, other, "x"); !slices.ContainsFunc(held, func(h holdfast.Holder) bool { return h.UID == "me" }) {
				t.Errorf("x is held by %+v, want me, who has an answer from another server", held)
			}
		})
	}
}

// An owner requests a hold that it already has, and the second reply is lost. The hold remains
// until the first grant is revoked too.
func TestLostSecondAnswerKeepsNoHold(t *testing.T) {
	t.Parallel()
	s, other, proxy := behindProxy(t)
	first := lock(t, other, "me", "x", time.Minute)
	lock(t, s, "warm", "warm", time.Minute)
	proxy.Stall(false, true)
	answered := make(chan error, 1)
	go func() {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("x"), Exp: time.Hour})
		answered <- err
	}()
	redistest.Eventually(t, "Redis has answered again", func() bool { return holders(t, other, "x")[0].Exp > time.Minute })
	wantUnknown(t, "lock", <-answered)
	redistest.Eventually(t, "nothing is left to do", func() bool { return !s.retries.any() })
	if len(holders(t, other, "x")) != 1 {
		t.Fatal("the hold has ended although its first answer was delivered")
	}
	if _, err := other.Revoke(t.Context(), "me", []holdfast.Token{first}); err != nil {
		t.Fatal(err)
	}
	if held := holders(t, other, "x"); len(held) > 0 {
		t.Errorf("x is held by %+v; want a free key", held)
	}
}

// wakeAll makes all requests check whether they were granted.
func (s *Store) wakeAll() {
	s.waiters.mu.Lock()
	defer s.waiters.mu.Unlock()
	for _, w := range s.waiters.byTicket {
		w.wake()
	}
}
