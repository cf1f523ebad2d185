package redisstore

import (
	"context"
	"errors"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// A client disconnects before its unlock is sent to Redis, and the owner locks again. The unlock must not end the new hold.
func TestGivenUpReleaseComesBeforeNextLock(t *testing.T) {
	server := redistest.Start(t)
	s := openOver(t, server.URL())
	b := &s.batcher
	delayed := func(t *testing.T, unlock func(token holdfast.Token) (sent func())) {
		token := lock(t, s, "u", "x", time.Hour)
		sent := unlock(token)
		granted := make(chan holdfast.Token, 1)
		go func() {
			grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Minute})
			if err != nil {
				t.Error(err)
				grant.Tokens = make([]holdfast.Token, 1)
			}
			granted <- grant.Tokens[0]
		}()
		select {
		case token = <-granted:
			sent()
		case <-time.After(100 * time.Millisecond):
			sent()
			token = <-granted
		}
		state, err := s.Get(t.Context(), "x")
		if err != nil || len(state.Holders) != 1 || state.Holders[0].Version != token.Version {
			t.Errorf("granted %v, then the state is %v, %v", token, state, err)
		}
	}
	t.Run("in flight", func(t *testing.T) {
		delayed(t, func(token holdfast.Token) func() {
			b.mu.Lock()
			b.batches = maxBatchesInFlight
			b.mu.Unlock()
			ctx, giveUp := context.WithCancel(t.Context())
			over := make(chan struct{})
			go func() {
				defer close(over)
				_, _ = s.Unlock(ctx, holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{token}})
			}()
			for queued := 0; queued == 0; time.Sleep(time.Millisecond) {
				b.mu.Lock()
				queued = len(b.queue)
				b.mu.Unlock()
			}
			giveUp()
			return func() {
				for range maxBatchesInFlight {
					s.sendBatches()
				}
				<-over
			}
		})
	})
	t.Run("by a Redis client", func(t *testing.T) {
		token := lock(t, s, "u", "y", time.Hour)
		server.Pause()
		over := make(chan error, 1)
		go func() {
			_, err := servicetest.Update(t.Context(), s, []storeapi.Update{{UID: "u", Token: token, Release: true}})
			over <- err
		}()
		redistest.Eventually(t, "later calls wait for the release", func() bool { return s.latches.InUse(latch.NameOf("u", token.Key)) })
		server.Resume()
		<-over
	})
	t.Run("read from a stream", func(t *testing.T) {
		delayed(t, func(token holdfast.Token) func() {
			in, end := s.Sequence("u", nil, []holdfast.Token{token})
			return func() {
				defer end()
				if _, err := s.Unlock(in(t.Context()), holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{token}}); err != nil {
					t.Error(err)
				}
			}
		})
	})
}

// The server stops just after it counted as dead in Redis: the position of the request stays reserved, and may be granted.
func TestRequestThatStoppingServerEndsMayBeGranted(t *testing.T) {
	s := openOver(t, redistest.Start(t).URL())
	lock(t, s, "holder", "x", time.Hour)
	ctx, stop := context.WithCancelCause(t.Context())
	reply := make(chan error, 1)
	go func() {
		_, err := s.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Minute})
		reply <- err
	}()
	for !s.hasPosition("u") {
		time.Sleep(time.Millisecond)
	}
	stop(holdfast.Unavailable(nil, "the server is stopping"))
	if refusal, ok := errors.AsType[*holdfast.Error](<-reply); !ok || !refusal.OutcomeUnknown {
		t.Errorf("answer: %v", refusal)
	}
}

// An owner has unlocked its hold and locked again. A late unlock with the earlier token may come in a batch.
func TestEarlierTokenEndsNoHoldInBatch(t *testing.T) {
	s := bare(t, redistest.Start(t), "here")
	earlier := lock(t, s, "a", "x", time.Minute)
	unlock(t, s, "a", earlier)
	token := lock(t, s, "a", "x", time.Minute)
	must(t, s, s.scripts.batch, appendToBatch([]string{""}, false, unlockArgs("a", []holdfast.Token{earlier}))...)
	state, err := s.Get(t.Context(), "x")
	if err != nil || len(state.Holders) != 1 || state.Holders[0].Version != token.Version {
		t.Errorf("after an unlock of version %d: got %+v, %v, want the hold of version %d", earlier.Version, state, err, token.Version)
	}
}
