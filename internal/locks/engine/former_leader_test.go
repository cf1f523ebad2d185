package engine

import (
	"context"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// The owner retries while the revocation of its first grant is in flight or has failed, before this
// process loses leadership. It is told that it holds the key, so the next leader must not revoke
// the hold.
func TestHoldConfirmedAfterFailedRevocationStays(t *testing.T) {
	for name, test := range map[string]struct {
		confirm, stop bool
		left          int
	}{
		"confirmed":                        {confirm: true},
		"confirmed, and no longer leading": {confirm: true, stop: true},
		"not confirmed":                    {left: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				tokens := f.engine.Apply(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys("y"), Exp: time.Hour}).Tokens
				undo, clock, _ := f.engine.undelivered("c", tokens)
				if test.confirm {
					f.engine.Apply(&table.Command{Op: table.Extend, UID: "c", Tokens: tokens, Exp: time.Hour})
				}
				if test.stop {
					f.engine.clock = nil
				}
				if left := f.engine.unconfirmed(undo, clock); len(left) != test.left || test.left > 0 && !slices.Equal(left, tokens) {
					t.Errorf("the next leader revokes %v, want %d holds", left, test.left)
				}
				f.Stop()
				f.Wait()
			})
		})
	}
}

// handoverLog applies commands immediately, and records the revocations for the next leader.
type handoverLog struct {
	engine  *Engine
	revoked chan []holdfast.Token
}

func (l handoverLog) Propose(_ context.Context, cmd table.Command) (Result, error) {
	return l.engine.Apply(&cmd), nil
}

func (handoverLog) Verify(context.Context) error { return nil }

func (handoverLog) Term() uint64 { return 1 }

func (l handoverLog) RevokeAtNextLeader(_ uint64, _ string, unconfirmed func() []holdfast.Token) {
	l.revoked <- unconfirmed()
}

func TestFormerLeaderRevokesAfterAnyGracePeriod(t *testing.T) {
	for _, grace := range []time.Duration{5 * time.Second, 20 * time.Second, time.Hour} {
		bubble.Test(t, func(t *testing.T) {
			log := handoverLog{New(0), make(chan []holdfast.Token, 1)}
			s := NewService(log.engine, log, grace)
			leading, stepDown := context.WithCancel(t.Context())
			defer stepDown()
			log.engine.StartClock()
			go log.engine.RunClock(leading, log)
			grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: 2 * time.Hour})
			if err != nil {
				t.Fatal(err)
			}

			s.RevokeLater("u", grant.Tokens)
			stepDown()
			s.Wait()

			select {
			case got := <-log.revoked:
				if !slices.Equal(got, grant.Tokens) {
					t.Errorf("grace period %v: the next leader revokes %v, want %v", grace, got, grant.Tokens)
				}
			default:
				t.Errorf("grace period %v: the revocation did not reach the next leader", grace)
			}
		})
	}
}
