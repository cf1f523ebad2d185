package redisstore

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// An owner unlocks its shared hold, and gets no response. It may then lock the key again. Next it
// requests an upgrade, and gives that upgrade up. Just before the upgrade is revoked, the server
// retries the unlock. The owner must keep the shared hold only if it locked the key again after the
// first unlock.
func TestRepeatedUnlockSparesSharedHoldTakenAgain(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]bool{"taken again": true, "not taken again": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openOver(t, redistest.Start(t).URL())
			share := func() holdfast.Token {
				grant, err := s.Lock(t.Context(), sharing("b"))
				if err != nil {
					t.Fatal(err)
				}
				return grant.Tokens[0]
			}
			shared := share()
			_, sent := s.timeAt(time.Now())
			if again {
				time.Sleep(2 * clockMargin) // the server reports the unknown outcome later than that
				if token := share(); token != shared {
					t.Fatalf("taken again: got %v, want %v", token, shared)
				}
			}
			upgrade := lock(t, s, "b", "x", time.Minute)
			must(t, s, s.scripts.unlockAgain, "b", strconv.FormatInt(sent, 10), "x", strconv.FormatUint(shared.Version, 10))
			if _, err := s.Revoke(t.Context(), "b", []holdfast.Token{upgrade}); err != nil {
				t.Fatal(err)
			}
			held := holders(t, s, "x")
			if again != (len(held) == 1 && held[0].Version == shared.Version) || len(held) > 1 {
				t.Errorf("x is held by %+v, want the shared hold: %v", held, again)
			}
		})
	}
}

// A client has disconnected, and Redis has rejected its unlock. The owner immediately locks the
// keys again. The server's estimate of the Redis clock is too coarse to tell which request came
// first. The retry of the unlock must still leave the holds alone.
func TestRepeatedUnlockSparesHoldsTakenAgainAtOnce(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	const failIfLoading = "if call('EXISTS', P .. 'loading') == 1 then return redis.error_reply('LOADING') end\n"
	s := withoutBackground(t, server, checkedScripts(editing(insertBefore("unlock", "-- unlock UID", failIfLoading))), "here")
	req := holdfast.LockRequest{UID: "me", Keys: holdfast.Keys("door", "gate"), Exp: time.Hour}
	grant, err := s.Lock(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	s.clock.mu.Lock()
	s.clock.high += 10 * time.Second.Microseconds() // a slow reply makes the estimate this inexact
	s.clock.mu.Unlock()
	server.Do("SET", "{holdfast}:loading", "1")
	if _, err := s.Unlock(&leaving{Context: t.Context()}, holdfast.UnlockRequest{UID: "me", Tokens: grant.Tokens}); err == nil || outcomeUnknown(err) {
		t.Fatalf("unlock: got %v, want a refusal", err)
	}
	if again, err := s.Lock(t.Context(), req); err != nil || !slices.Equal(again.Tokens, grant.Tokens) {
		t.Fatalf("taken again: got %v, %v, want %v", again, err, grant)
	}
	server.Do("DEL", "{holdfast}:loading")
	redistest.Eventually(t, "the server has repeated the unlock", func() bool { return !s.retries.any() })
	if held := len(holders(t, s, "door")) + len(holders(t, s, "gate")); held != 2 {
		t.Errorf("%d of the keys are held, want both", held)
	}
}

// leaving is the context of a client that disconnects after the server has begun its call.
type leaving struct {
	context.Context
	begun atomic.Bool
}

func (l *leaving) Err() error {
	if l.begun.Swap(true) {
		return context.Canceled
	}
	return nil
}

// The estimated time of an unlock can precede the grant, so the test uses the earliest time possible.
func TestConfirmationDoesNotCancelRetriedUnlock(t *testing.T) {
	t.Parallel()
	s := openOver(t, redistest.Start(t).URL())
	for _, renewals := range []int{0, 1} {
		token := lock(t, s, "b", "x", time.Minute)
		result, err := s.Transact(t.Context(), storeapi.Transaction{Confirm: true, Changes: []storeapi.Update{{UID: "b", Token: token}}})
		if err != nil || !result.Done {
			t.Fatalf("confirmation: got %+v and %v, want success", result, err)
		}
		for range renewals {
			lock(t, s, "b", "x", time.Minute)
		}
		must(t, s, s.scripts.unlockAgain, "b", "1", "x", strconv.FormatUint(token.Version, 10))
		if held := holders(t, s, "x"); len(held) != renewals {
			t.Errorf("after %d renewals, x is held by %+v; want a holder only after a renewal", renewals, held)
		}
	}
}
