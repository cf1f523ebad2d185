package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// fixture is a service whose process is the leader. a holds the key x, and b was queued for it by
// an earlier leader, so no request waits here. The fixture is also the log, and applies commands
// immediately.
type fixture struct {
	*testing.T
	*Service
	interceptor atomic.Pointer[func(*table.Command) error] // see intercept
}

const gracePeriod = 5 * time.Second

// revocation calls undelivered and returns only the command.
func (e *Engine) revocation(uid string, tokens []holdfast.Token) *table.Command {
	undo, _, _ := e.undelivered(uid, tokens)
	return undo
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t}
	f.Service = NewService(New(0), f, gracePeriod)
	f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
	f.engine.StartClock()
	return f
}

// timeLeft calls remaining with the mutex held, because holds may still be added to the lease clock
// in the background.
func (e *Engine) timeLeft(key, uid string) (left, held time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.remaining(key, uid)
}

func (f *fixture) Propose(_ context.Context, cmd table.Command) (Result, error) {
	if do := f.interceptor.Load(); do != nil {
		if err := (*do)(&cmd); err != nil {
			return Result{}, err
		}
	}
	return f.engine.Apply(&cmd), nil
}

// intercept calls do before each subsequent command. If do returns an error, the log fails the
// command with it.
func (f *fixture) intercept(do func(*table.Command) error) { f.interceptor.Store(&do) }

func (f *fixture) stopIntercepting() { f.interceptor.Store(nil) }

func (f *fixture) Verify(context.Context) error { return nil }

func (f *fixture) wantWaiters(n int) {
	f.Helper()
	synctest.Wait()
	if got := f.Stats().Waiters; got != n {
		f.Errorf("%d waiters, want %d", got, n)
	}
}

// unlockX returns the command with which a unlocks x, which grants b's request.
func unlockX() *table.Command {
	return &table.Command{Op: table.Unlock, UID: "a", Tokens: []holdfast.Token{{Key: "x", Version: 1}}}
}

type lockAnswer struct {
	holdfast.Grant
	err error
}

// lockInBackground locks x for b, and returns once the request is queued or has completed.
func (f *fixture) lockInBackground(ctx context.Context, wait time.Duration) chan lockAnswer {
	answer := make(chan lockAnswer, 1)
	go func() {
		grant, err := f.Lock(ctx, holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: wait})
		answer <- lockAnswer{grant, err}
	}()
	synctest.Wait()
	return answer
}

// forwarded returns the context of a forwarded request, and a function that simulates the failure
// of the forwarding server.
func forwarded() (ctx context.Context, loseForwarder func()) {
	ctx, end := context.WithCancelCause(context.Background())
	return ctx, func() { end(storeapi.ErrMayReconnect); synctest.Wait() }
}

func (f *fixture) wantLocked(a lockAnswer) {
	f.Helper()
	refusal, ok := errors.AsType[*holdfast.Error](a.err)
	if !ok || refusal.Code != holdfast.CodeLocked || len(refusal.Blockers) != 1 || refusal.Blockers[0].UID != "a" {
		f.Errorf("got %v, %v, want that the key is locked by a", a.Grant, a.err)
	}
}

func (f *fixture) wantUnknown(a lockAnswer) {
	f.Helper()
	refusal, ok := errors.AsType[*holdfast.Error](a.err)
	if !ok || refusal.Code != holdfast.CodeUnavailable || !refusal.OutcomeUnknown {
		f.Errorf("got %v, %v, want an unknown outcome", a.Grant, a.err)
	}
}

// A rejected request is not granted later. If an earlier attempt is still queued from another
// leader, its position is cancelled before the rejection.
func TestRejectionIsFinal(t *testing.T) {
	errGone := holdfast.Unavailable(nil, "gone")
	for name, test := range map[string]func(*fixture){
		"no request waits at the position": func(f *fixture) {
			f.wantLocked(<-f.lockInBackground(f.Context(), 0))
			f.wantWaiters(0)
		},
		"another attempt waits at the position": func(f *fixture) {
			first := f.lockInBackground(f.Context(), time.Minute)
			f.wantLocked(<-f.lockInBackground(f.Context(), 0))
			f.wantWaiters(1)
			f.engine.Apply(unlockX())
			if a := <-first; a.err != nil {
				f.Error(a.err)
			}
		},
		"another attempt comes while the position is cancelled": func(f *fixture) {
			var first chan lockAnswer
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Cancel {
					f.stopIntercepting()
					first = make(chan lockAnswer, 1)
					r := f.engine.Apply(&table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
					go func() {
						grant, err := f.waitForGrant(f.Context(), r.queued, time.Now().Add(time.Minute))
						first <- lockAnswer{grant, err}
					}()
				}
				return nil
			})
			f.wantLocked(<-f.lockInBackground(f.Context(), 0))
			f.wantWaiters(1)
			f.engine.Apply(unlockX())
			if a := <-first; a.err != nil {
				f.Error(a.err)
			}
		},
		"the position is reserved for an attempt whose forwarder failed": func(f *fixture) {
			ctx, loseForwarder := forwarded()
			first := f.lockInBackground(ctx, time.Minute)
			loseForwarder()
			if a := <-first; a.err != storeapi.ErrMayReconnect {
				f.Error(a.err)
			}
			f.wantWaiters(1)
			f.wantLocked(<-f.lockInBackground(f.Context(), 0))
			f.wantWaiters(0)
			time.Sleep(2 * gracePeriod)
		},
		"the position is granted before it is cancelled": func(f *fixture) {
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Cancel {
					f.engine.Apply(unlockX())
				}
				return nil
			})
			if a := <-f.lockInBackground(f.Context(), 0); a.err != nil || a.Tokens[0].Version != 2 || a.Exp == 0 {
				f.Errorf("got %v, %v, want a grant of version 2", a.Grant, a.err)
			}
		},
		"requests are redirected and the position is granted before it is cancelled": func(f *fixture) {
			answer := f.lockInBackground(f.Context(), time.Second)
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Cancel {
					f.engine.Redirect()
					f.engine.Apply(unlockX())
				}
				return nil
			})
			if a := <-answer; a.err != nil || a.Tokens[0].Version != 2 || a.Exp == 0 {
				f.Errorf("got %v, %v, want a grant of version 2", a.Grant, a.err)
			}
		},
		"the position cannot be cancelled": func(f *fixture) {
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Cancel {
					return errGone
				}
				return nil
			})
			f.wantUnknown(<-f.lockInBackground(f.Context(), 0))
		},
		"requests are redirected when the wait has ended": func(f *fixture) {
			answer := f.lockInBackground(f.Context(), time.Second)
			f.intercept(func(*table.Command) error { return errGone })
			time.Sleep(time.Second) // this goroutine wakes before the request
			f.engine.Redirect()
			f.wantUnknown(<-answer)
		},
		"the wait ends at the next leader": func(f *fixture) {
			answer := f.lockInBackground(f.Context(), time.Second)
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Lock {
					time.Sleep(2 * time.Second)
				}
				return nil
			})
			f.engine.Redirect()
			f.wantLocked(<-answer)
			f.wantWaiters(0)
		},
		"the position is gone when the wait has ended": func(f *fixture) {
			answer := f.lockInBackground(f.Context(), time.Second)
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Cancel {
					f.engine.Apply(cmd)
				}
				if cmd.Wait {
					f.stopIntercepting()
					f.Error("queued again")
				}
				return nil
			})
			f.wantLocked(<-answer)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				test(f)
				f.Stop()
				f.Wait()
			})
		})
	}
}

// With several attempts of a request, the grace period begins when the last forwarder fails.
func TestGracePeriodBeginsAtLastDisconnect(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		first, loseFirst := forwarded()
		f.lockInBackground(first, time.Minute)
		loseFirst()
		time.Sleep(gracePeriod - 2*time.Second)
		second, loseSecond := forwarded()
		f.lockInBackground(second, time.Minute)
		loseSecond()
		time.Sleep(gracePeriod - time.Second)
		f.wantWaiters(1)
		time.Sleep(2 * time.Second)
		f.wantWaiters(0)
		f.Stop()
		f.Wait()
	})
}

// A grant to a reserved position is revoked after the grace period, unless the client has reconnected.
func TestGrantToUnclaimedPositionIsRevoked(t *testing.T) {
	for name, reconnects := range map[string]bool{"the client does not reconnect": false, "the client reconnects": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				leaveEmpty := f.engine.ReservePositions()
				f.engine.Apply(unlockX())
				want := 0
				if reconnects {
					want = 1
					if a := <-f.lockInBackground(t.Context(), 0); a.err != nil {
						t.Error(a.err)
					}
				}
				leaveEmpty(t.Context(), f, gracePeriod)
				if got := f.Stats().Holds; got != want {
					t.Errorf("%d holds, want %d", got, want)
				}
			})
		})
	}
}

// While a hold is reserved for a client that may never reconnect, it is unknown whether another
// response delivers it.
func TestRevocationMayLeaveAReservedGrant(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.engine.ReservePositions()
		f.engine.Apply(unlockX())
		a := <-f.lockInBackground(t.Context(), 0)
		if left, err := f.Revoke(t.Context(), "b", a.Tokens); left != storeapi.RevokeUnknown || err != nil || a.err != nil {
			t.Errorf("got %v, %v, %v, want that it is unknown what is left", left, err, a.err)
		}
	})
}

// Many positions are cancelled at the same time. One after the other, they would delay the queue by as many writes to the
// disk.
func TestUnclaimedPositionsAreCancelledTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		const many = 3 * cancelBatch
		for i := range many {
			f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: fmt.Sprint(i), Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
		}
		leaveEmpty := f.engine.ReservePositions()
		for i := range many {
			key := holdfast.Keys(fmt.Sprint("y", i))
			f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: "a", Keys: key, Exp: time.Hour})
			f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: "b", Keys: key, Exp: time.Hour, Wait: true})
			f.engine.ApplyReplicated(&table.Command{Op: table.Force, Key: key[0].Key})
		}
		const write = 10 * time.Millisecond
		f.intercept(func(*table.Command) error { time.Sleep(write); return nil })
		began := time.Now()
		leaveEmpty(t.Context(), f, gracePeriod)
		if took := time.Since(began) - gracePeriod; took > 10*write {
			t.Errorf("cancelling the positions took %v, want at most %v", took, 10*write)
		}
		if got := f.Stats(); got.Waiters != 0 || got.Holds != 1 {
			t.Errorf("%d waiters and %d holds, want 0 and 1", got.Waiters, got.Holds)
		}
	})
}

// A grant by another leader ends the wait but is not returned, because only that leader knows when
// the hold expires. The request is resubmitted instead.
func TestGrantOfAnotherLeaderCausesResubmission(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		answer := f.lockInBackground(f.Context(), time.Minute)
		f.intercept(func(*table.Command) error { return holdfast.Unavailable(nil, "no leader") })
		f.engine.ApplyReplicated(unlockX())
		synctest.Wait()
		if len(answer) == 0 {
			t.Error("the request still waits")
		}
		f.wantUnknown(<-answer)
		f.Stop()
		f.Wait()
	})
}

// When the server stops, the error for a waiting request says whether it may still be queued or
// granted.
func TestStoppingServerSaysWhetherRequestMayBeGranted(t *testing.T) {
	errGone := holdfast.Unavailable(nil, "gone")
	for name, test := range map[string]struct {
		stop    func(f *fixture, end func())
		unknown bool
	}{
		"the position is cancelled": {func(f *fixture, end func()) { end() }, false},
		"the position cannot be cancelled": {func(f *fixture, end func()) {
			f.intercept(func(*table.Command) error { return errGone })
			end()
		}, true},
		"the request is redirected at the same time": {func(f *fixture, end func()) {
			f.intercept(func(*table.Command) error { return errGone })
			f.engine.Redirect()
			end()
		}, true},
		"it is granted before the position is cancelled": {func(f *fixture, end func()) {
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Cancel {
					f.engine.Apply(unlockX())
				}
				return nil
			})
			end()
		}, false},
		"it is granted before, and the grant cannot be revoked": {func(f *fixture, end func()) {
			f.intercept(func(cmd *table.Command) error {
				if cmd.Op == table.Revoke {
					return errGone
				}
				f.engine.Apply(unlockX())
				return nil
			})
			end()
		}, true},
		"it is granted at the same time, and the grant cannot be revoked": {func(f *fixture, end func()) {
			f.intercept(func(*table.Command) error { return errGone })
			f.engine.Apply(unlockX())
			end()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				ctx, end := context.WithCancelCause(t.Context())
				answer := f.lockInBackground(ctx, time.Minute)
				test.stop(f, func() { end(holdfast.Unavailable(nil, "the server is stopping")) })
				a := <-answer
				refusal, ok := errors.AsType[*holdfast.Error](a.err)
				switch {
				case a.err == nil && len(a.Tokens) == 1: // the request was granted before the service stopped
				case !ok || refusal.Code != holdfast.CodeUnavailable || refusal.OutcomeUnknown != test.unknown:
					t.Errorf("got %v, %v, want an unknown outcome: %v", a.Grant, a.err, test.unknown)
				case !test.unknown:
					f.wantWaiters(0)
					if held, _ := f.Get(t.Context(), "x"); slices.ContainsFunc(held.Holders, func(h holdfast.Holder) bool { return h.UID == "b" }) {
						t.Error("an undelivered grant was not revoked")
					}
				}
				f.Stop()
				f.Wait()
			})
		})
	}
}

// If the forwarder fails before it receives the response, the grant is kept for the grace period,
// and is revoked unless the client reconnects.
func TestUndeliveredGrantIsReservedForGracePeriod(t *testing.T) {
	for name, reconnects := range map[string]bool{"the client does not reconnect": false, "the client reconnects": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				defer func() { f.Stop(); f.Wait() }()
				ctx, end := context.WithCancelCause(t.Context())
				f.intercept(func(*table.Command) error {
					f.stopIntercepting()
					end(storeapi.ErrMayReconnect)
					return nil
				})
				req := holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("y"), Exp: time.Hour}
				if _, err := f.Lock(ctx, req); err != storeapi.ErrMayReconnect {
					t.Error(err)
				}
				time.Sleep(gracePeriod - time.Millisecond)
				if got := f.Stats().Holds; got != 2 {
					t.Errorf("%d holds in the grace period, want 2", got)
				}
				want := 1
				if reconnects {
					want = 2
					if _, err := f.Lock(t.Context(), req); err != nil {
						t.Error(err)
					}
				}
				time.Sleep(2 * time.Millisecond)
				synctest.Wait()
				if got := f.Stats().Holds; got != want {
					t.Errorf("%d holds in the end, want %d", got, want)
				}
			})
		})
	}
}

// The wait times out, and two things happen while the Cancel command is in flight: the request is
// granted, and its client gives up. The grant must be revoked.
func TestLastMomentGrantOfCancelledRequestIsRevoked(t *testing.T) {
	for cause, holdsInGracePeriod := range map[error]int{context.Canceled: 0, storeapi.ErrMayReconnect: 1} {
		t.Run(cause.Error(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				defer func() { f.Stop(); f.Wait() }()
				ctx, giveUp := context.WithCancelCause(t.Context())
				answer := f.lockInBackground(ctx, time.Second)
				f.intercept(func(*table.Command) error {
					f.stopIntercepting()
					f.engine.Apply(unlockX())
					giveUp(cause)
					return nil
				})
				if a := <-answer; a.err != cause {
					t.Errorf("got %v, %v, want the error %v", a.Grant, a.err, cause)
				}
				if got := f.Stats().Holds; got != holdsInGracePeriod {
					t.Errorf("%d holds in the grace period, want %d", got, holdsInGracePeriod)
				}
				time.Sleep(gracePeriod)
				synctest.Wait()
				if got := f.Stats().Holds; got != 0 {
					t.Errorf("%d holds after the grace period, want 0", got)
				}
			})
		})
	}
}

// Of two attempts of a request, one leaves before the grant. The grant then counts as one delivery, to the other attempt.
// If it counted as two, it could not be revoked should that delivery fail.
func TestAttemptThatLeftIsNoDelivery(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		again := &table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true}
		stays, leaves := f.engine.Apply(again), f.engine.Apply(again)
		if grant, err := f.leaveQueue(t.Context(), leaves.queued); grant != nil || holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("left with %+v, %v; want a refusal", grant, err)
		}
		f.engine.Apply(unlockX())
		grant, err := f.waitForGrant(t.Context(), stays.queued, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if undo := f.engine.revocation("b", grant.Tokens); undo == nil || len(undo.Tokens) != 1 {
			t.Errorf("got the revocation %+v, want one of x: the grant was delivered once", undo)
		}
		if grant, err := f.leaveQueue(t.Context(), stays.queued); grant == nil || err != nil {
			t.Errorf("after the grant, left with %+v, %v", grant, err)
		}
	})
}

// The same holds if the second attempt comes while the position of the first is being cancelled.
func TestAttemptThatIsReplacedWhileLeavingIsNoDelivery(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		again := &table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true}
		leaves := f.engine.Apply(again)
		f.intercept(func(cmd *table.Command) error {
			if cmd.Op == table.Cancel {
				f.engine.Apply(again)
			}
			return nil
		})
		if grant, err := f.leaveQueue(t.Context(), leaves.queued); grant != nil || holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("left with %+v, %v; want a refusal", grant, err)
		}
		f.engine.Apply(unlockX())
		if undo := f.engine.revocation("b", []holdfast.Token{{Key: "x", Version: 2}}); undo == nil {
			t.Error("the grant cannot be revoked, though it was delivered once")
		}
	})
}

// Each attempt whose forwarder failed counts as a delivery until its grace period ends. After the
// last one, the grant is revoked unless another attempt received it.
func TestEarlierAttemptDoesNotCancelLaterOne(t *testing.T) {
	for name, test := range map[string]struct {
		lost, answered int // attempts: of a forwarder that fails, and those that wait on
		want           int // holds in the end
	}{
		"one is answered":                         {0, 1, 1},
		"one forwarder fails":                     {1, 0, 0},
		"two forwarders fail":                     {2, 0, 0},
		"one forwarder fails, one is answered":    {1, 1, 1},
		"three forwarders fail, two are answered": {3, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				for range test.lost {
					ctx, loseForwarder := forwarded()
					f.lockInBackground(ctx, time.Minute)
					loseForwarder()
				}
				var answers []chan lockAnswer
				for range test.answered {
					answers = append(answers, f.lockInBackground(f.Context(), time.Minute))
				}
				f.engine.Apply(unlockX())
				for _, answer := range answers {
					if a := <-answer; a.err != nil || a.Exp != time.Hour {
						t.Errorf("got %v, %v, want a grant for an hour", a.Grant, a.err)
					}
				}
				time.Sleep(2 * gracePeriod)
				synctest.Wait()
				if got := f.Stats().Holds; got != test.want {
					t.Errorf("%d holds, want %d", got, test.want)
				}
				f.Stop()
				f.Wait()
			})
		})
	}
}

// A client that reconnects while its reserved position is being cancelled still gets its grant,
// with the full TTL.
func TestClientThatReconnectsLateGetsItsGrant(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, loseForwarder := forwarded()
		f.lockInBackground(ctx, time.Minute)
		loseForwarder()
		var reconnected Result
		f.intercept(func(cmd *table.Command) error {
			if cmd.Op == table.Cancel {
				reconnected = f.engine.Apply(&table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
			}
			return nil
		})
		time.Sleep(2 * gracePeriod)
		synctest.Wait()
		f.engine.Apply(unlockX())
		if grant, err := f.waitForGrant(t.Context(), reconnected.queued, time.Now()); err != nil || grant.Exp != time.Hour {
			t.Errorf("got %v, %v, want a grant for an hour", grant, err)
		}
		f.Stop()
		f.Wait()
	})
}

// A request for x and for an upgrade of y is granted, but x expires before the response and another
// owner locks it. The request is then rejected, and its owner gets back its shared hold on y.
func TestRejectionAfterExpiredGrantRevokesUpgrade(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go f.engine.RunClock(ctx, f)
		shared, err := f.Lock(t.Context(), holdfast.LockRequest{UID: "d", Keys: []holdfast.Ask{{Key: "y", Mode: holdfast.Shared}}, Exp: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		f.intercept(func(cmd *table.Command) error {
			if cmd.Op == table.Cancel { // the wait has ended
				f.stopIntercepting()
				f.engine.Apply(&table.Command{Op: table.Cancel, Position: 1, AsOf: math.MaxUint64}) // that of b
				f.engine.Apply(unlockX())
				time.Sleep(10 * time.Millisecond)
				f.engine.Apply(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys("x"), Exp: time.Hour})
			}
			return nil
		})
		_, err = f.Lock(t.Context(), holdfast.LockRequest{UID: "d", Keys: holdfast.Keys("x", "y"), Exp: time.Millisecond, Wait: time.Second})
		if holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("the request was not refused: %v", err)
		}
		if y := f.engine.get("y", 1).Holders; len(y) != 1 || y[0].Version != shared.Tokens[0].Version || y[0].Mode != holdfast.Shared {
			t.Errorf("y has the holds %+v", y)
		}
	})
}
