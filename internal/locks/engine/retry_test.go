package engine

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// A failed Cancel command is retried after the grace period. A grant made in the meantime is
// revoked.
func TestFailedCancelIsRetried(t *testing.T) {
	for name, test := range map[string]struct {
		leave     func(f *fixture, disconnect func()) // ends the wait
		meanwhile func(f *fixture)
		holds     int // in the end
	}{
		"the wait has expired":                       {func(*fixture, func()) { time.Sleep(time.Second) }, func(*fixture) {}, 1},
		"the client has disconnected":                {func(_ *fixture, disconnect func()) { disconnect() }, func(*fixture) {}, 1},
		"the request is granted in between":          {func(_ *fixture, disconnect func()) { disconnect() }, func(f *fixture) { f.engine.Apply(unlockX()) }, 0},
		"the client reconnects and is granted":       {func(_ *fixture, disconnect func()) { disconnect() }, (*fixture).reconnect, 1},
		"the log refuses for longer than one period": {func(_ *fixture, disconnect func()) { disconnect() }, func(f *fixture) { time.Sleep(gracePeriod + time.Second) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				ctx, end := context.WithCancel(t.Context())
				answer := f.lockInBackground(ctx, time.Second)
				f.intercept(func(cmd *table.Command) error {
					if cmd.Op == table.Cancel {
						return holdfast.Unavailable(nil, "the log refuses")
					}
					return nil
				})
				test.leave(f, end)
				<-answer
				f.wantWaiters(1)
				test.meanwhile(f)
				f.stopIntercepting()
				time.Sleep(2 * gracePeriod)
				f.wantWaiters(0)
				if got := f.Stats().Holds; got != test.holds {
					t.Errorf("%d holds, want %d", got, test.holds)
				}
				f.Stop()
				f.Wait()
			})
		})
	}
}

// reconnect retries b's request and unlocks x.
func (f *fixture) reconnect() {
	answer := f.lockInBackground(f.Context(), time.Second)
	f.engine.Apply(unlockX())
	if a := <-answer; a.err != nil {
		f.Error(a.err)
	}
}

// A failed revocation is retried after the grace period, unless another response has delivered the
// grant by then.
func TestFailedRevocationIsRetried(t *testing.T) {
	for name, reconnects := range map[string]bool{"the client does not reconnect": false, "the client reconnects": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				defer func() { f.Stop(); f.Wait() }()
				ctx, end := context.WithCancelCause(t.Context())
				f.intercept(func(cmd *table.Command) error {
					end(holdfast.Unavailable(nil, "the server is stopping"))
					if cmd.Op == table.Revoke {
						return holdfast.Unavailable(nil, "the log refuses")
					}
					return nil
				})
				req := holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("y"), Exp: time.Hour}
				grant, err := f.Lock(ctx, req)
				f.wantUnknown(lockAnswer{grant, err})
				time.Sleep(gracePeriod + time.Second) // the log still rejects commands after the first grace period
				f.stopIntercepting()
				want := 1
				if reconnects {
					want = 2
					if _, err := f.Lock(t.Context(), req); err != nil {
						t.Error(err)
					}
				}
				time.Sleep(2 * gracePeriod)
				synctest.Wait()
				if got := f.Stats().Holds; got != want {
					t.Errorf("%d holds in the end, want %d", got, want)
				}
			})
		})
	}
}

// An abandoned extension does not count as a delivery of the hold.
func TestAbandonedExtensionIsNoDelivery(t *testing.T) {
	for name, delivered := range map[string]bool{"the grant is abandoned, too": false, "the grant was delivered": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				lock := &table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys("y"), Exp: time.Hour}
				extend := &table.Command{Op: table.Extend, UID: "c", Exp: time.Hour}
				granted := f.engine.Apply(lock)
				want := 2
				if delivered {
					f.Abandon(extend, f.engine.Apply(extend))
				} else {
					want = 1
					f.intercept(func(*table.Command) error { // the extension comes before the revocation
						f.stopIntercepting()
						f.Abandon(extend, f.engine.Apply(extend))
						return nil
					})
					f.Abandon(lock, granted)
				}
				if got := f.Stats().Holds; got != want {
					t.Errorf("%d holds, want %d", got, want)
				}
			})
		})
	}
}

// A new leader cancels unclaimed positions and revokes their grants. It retries both if the log
// fails.
func TestFailedCancelOfUnclaimedPositionIsRetried(t *testing.T) {
	for _, refused := range []table.Op{table.Cancel, table.Revoke} {
		t.Run(refused.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys("y"), Exp: time.Hour})
				f.engine.ApplyReplicated(&table.Command{Op: table.Lock, UID: "d", Keys: holdfast.Keys("y"), Exp: time.Hour, Wait: true})
				leaveEmpty := f.engine.ReservePositions()
				f.engine.Apply(unlockX())
				f.intercept(func(cmd *table.Command) error {
					if cmd.Op == refused {
						return holdfast.Unavailable(nil, "the log refuses")
					}
					return nil
				})
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go leaveEmpty(ctx, f, gracePeriod)
				time.Sleep(3*gracePeriod + time.Second)
				f.stopIntercepting()
				f.engine.Apply(&table.Command{Op: table.Force, Key: "y"}) // grants d, if it is still queued
				time.Sleep(gracePeriod)
				f.wantWaiters(0)
				if got := f.Stats().Holds; got != 0 {
					t.Errorf("%d holds, want 0", got)
				}
			})
		})
	}
}

// A client that reconnects before the next attempt to revoke its grant keeps the grant.
func TestGrantIsDeliveredAfterFailedRevocation(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		leaveEmpty := f.engine.ReservePositions()
		f.engine.Apply(unlockX())
		f.intercept(func(cmd *table.Command) error {
			if cmd.Op == table.Revoke {
				return holdfast.Unavailable(nil, "the log refuses")
			}
			return nil
		})
		go leaveEmpty(t.Context(), f, gracePeriod)
		time.Sleep(gracePeriod + time.Second)
		if a := <-f.lockInBackground(t.Context(), 0); a.err != nil {
			t.Error(a.err)
		}
		f.stopIntercepting()
		time.Sleep(2 * gracePeriod)
		if got := f.Stats().Holds; got != 1 {
			t.Errorf("%d holds, want 1", got)
		}
	})
}

// If a position is granted while its Cancel command fails, the grant is returned and is not revoked
// when the grace period ends.
func TestDeliveredGrantIsNotRevokedLater(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer func() { f.Stop(); f.Wait() }()
		f.intercept(func(cmd *table.Command) error {
			if cmd.Op != table.Cancel {
				return nil
			}
			f.engine.Apply(unlockX())
			return holdfast.Unavailable(nil, "the log refuses")
		})
		if a := <-f.lockInBackground(t.Context(), 0); a.err != nil || len(a.Tokens) != 1 {
			t.Errorf("got %v, %v, want the grant", a.Grant, a.err)
		}
		f.stopIntercepting()
		time.Sleep(2 * gracePeriod)
		synctest.Wait()
		if got := f.Stats().Holds; got != 1 {
			t.Errorf("%d holds, want 1", got)
		}
	})
}

// A process that has lost the leadership since a grant, or has been elected again, cannot revoke it. So the outcome is
// unknown.
func TestGrantOfEarlierTermMayStand(t *testing.T) {
	for name, change := range map[string]func(*Engine){
		"it leads no more": func(k *Engine) {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.clock = nil
		},
		"it leads again": (*Engine).StartClock,
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				r := f.engine.Apply(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys("y"), Exp: time.Hour})
				ctx, end := context.WithCancelCause(t.Context())
				end(holdfast.Unavailable(nil, "the server is stopping"))
				change(f.engine)
				f.wantUnknown(lockAnswer{err: f.revokeUndelivered(ctx, "c", r.Tokens)})
				if got := f.Stats().Holds; got != 2 {
					t.Errorf("%d holds, want 2", got)
				}
			})
		})
	}
}

// A request may be granted while its position is being cancelled. The response then has the TTL
// that remains when the Cancel command returns.
func TestLateGrantHasRemainingTTL(t *testing.T) {
	for _, test := range []struct{ late, left time.Duration }{
		{0, time.Hour},
		{time.Millisecond, time.Hour - time.Millisecond},
		{10*time.Second + time.Microsecond, time.Hour - 10*time.Second - time.Millisecond},
		{time.Hour, time.Hour},     // the hold has just expired, so the request is sent again
		{2 * time.Hour, time.Hour}, // the hold has been removed
	} {
		t.Run(test.late.String(), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				defer func() { f.Stop(); f.Wait() }()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				go f.engine.RunClock(ctx, f)
				answer := f.lockInBackground(f.Context(), time.Second)
				f.intercept(func(cmd *table.Command) error {
					if cmd.Op == table.Cancel {
						f.stopIntercepting()
						f.engine.Apply(unlockX())
						time.Sleep(test.late)
					}
					return nil
				})
				a := <-answer
				if left, _ := f.engine.timeLeft("x", "b"); a.err != nil || a.Exp != test.left || left != test.left {
					t.Errorf("got %v, %v; %v are left, want %v", a.Grant, a.err, left, test.left)
				}
			})
		})
	}
}

// If a grant expires before its delivery, the request is sent again. The first grant then does not count as delivered.
func TestExpiredGrantIsRevokedAfterResubmission(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		defer func() { f.Stop(); f.Wait() }()
		ctx, end := context.WithCancelCause(t.Context())
		answer := f.lockInBackground(ctx, time.Second)
		f.intercept(func(cmd *table.Command) error {
			switch cmd.Op {
			case table.Cancel:
				f.engine.Apply(unlockX())
				time.Sleep(time.Hour)
			case table.Lock:
				f.stopIntercepting()
				end(holdfast.Unavailable(nil, "the server is stopping"))
			}
			return nil
		})
		a := <-answer
		if got := f.Stats().Holds; a.err == nil || got != 0 {
			t.Errorf("got %v, %v and %d holds, want an error and none", a.Grant, a.err, got)
		}
	})
}

// A slow log reports an unknown outcome for a request that is willing to wait. If its client
// retries, it is granted before a client that arrived after the first attempt. Otherwise the other
// client is granted after the grace period.
func TestClientThatRetriesAfterSlowWriteKeepsItsPosition(t *testing.T) {
	for name, held := range map[string]bool{"queued": true, "granted": false} {
		for _, reconnects := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, reconnects %v", name, reconnects), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					f := newFixture(t)
					defer func() { f.Stop(); f.Wait() }()
					var holder Result
					if held {
						holder = f.engine.Apply(&table.Command{Op: table.Lock, UID: "holder", Keys: holdfast.Keys("y"), Exp: time.Hour})
					}
					slow := &table.Command{Op: table.Lock, UID: "first", Keys: holdfast.Keys("y"), Exp: time.Hour, Wait: true}
					f.Abandon(slow, f.engine.Apply(slow))
					synctest.Wait()

					order := make(chan string, 2)
					lock := func(uid string) {
						go func() {
							grant, err := f.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("y"), Exp: time.Hour, Wait: time.Minute})
							if err != nil {
								t.Error(err)
							}
							order <- uid
							if _, err := f.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}); err != nil {
								t.Error(err)
							}
						}()
						synctest.Wait()
					}
					lock("later")
					want := []string{"later"}
					if reconnects {
						lock("first")
						want = []string{"first", "later"}
					}
					if held {
						if _, err := f.Unlock(t.Context(), holdfast.UnlockRequest{UID: "holder", Tokens: holder.Tokens}); err != nil {
							t.Error(err)
						}
					}
					time.Sleep(gracePeriod + time.Second)
					var got []string
					for range len(order) {
						got = append(got, <-order)
					}
					if !slices.Equal(got, want) {
						t.Errorf("granted: %v, want %v", got, want)
					}
				})
			})
		}
	}
}
