package raftstore

import (
	"context"
	"testing"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/test/bubble"
)

// The leader stops leading while an unlock is in flight. A later lock of the same owner must not reach the next leader first: the
// repeated unlock would end it.
func TestLaterRequestsWaitForReleaseThatLeaderHasSent(t *testing.T) {
	req := holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "x", Version: 1}}}
	for name, send := range map[string]func(context.Context, *Store) (receive func() ([]string, error)){
		"in a stream": func(ctx context.Context, s *Store) func() ([]string, error) { return startUnlock(ctx, s, req) },
		"alone": func(ctx context.Context, s *Store) func() ([]string, error) {
			over := make(chan error, 1)
			go func() {
				_, err := s.Unlock(ctx, req)
				over <- err
			}()
			return func() ([]string, error) { return nil, <-over }
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				s := leaderWithoutLog(t)
				receive := send(t.Context(), s)
				p := <-s.queue
				if !s.mustWait(latch.ForKeys("u", holdfast.Keys("x"))) {
					t.Error("a later lock does not wait")
				}
				s.respond(p, outcome{})
				if _, err := receive(); err != nil {
					t.Error(err)
				}
				if s.latches.AnyInUse() {
					t.Error("the turn has not ended")
				}
			})
		})
	}
}
