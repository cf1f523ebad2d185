package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// After the grace period, a new leader cancels the positions at which no request waits, and only those that are still queued.
func TestOnlyUnclaimedPositionsAreCancelled(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile          func(*fixture)
		cancelled, waiters int
	}{
		"the client does not reconnect": {func(*fixture) {}, 1, 0},
		"the client waits again":        {func(f *fixture) { f.lockInBackground(f.Context(), time.Hour) }, 0, 1},
		"the client reconnects and leaves": {func(f *fixture) {
			ctx, leave := context.WithCancel(f.Context())
			answer := f.lockInBackground(ctx, time.Hour)
			leave()
			<-answer
		}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				leaveEmpty := f.engine.ReservePositions()
				test.meanwhile(f)
				cancelled := 0
				f.intercept(func(*table.Command) error { cancelled++; return nil })
				leaveEmpty(t.Context(), f, gracePeriod)
				if cancelled != test.cancelled {
					t.Errorf("%d positions were cancelled, want %d", cancelled, test.cancelled)
				}
				f.wantWaiters(test.waiters)
				f.Stop()
				f.Wait()
			})
		})
	}
}

// A process that has lost the leadership leaves reserved positions, and the grants to them, to the next leader.
func TestPositionsAreLeftToNextLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		leaveEmpty := f.engine.ReservePositions()
		f.intercept(func(cmd *table.Command) error { t.Errorf("proposed %v, want no command", cmd.Op); return nil })
		ctx, end := context.WithCancel(t.Context())
		end()
		leaveEmpty(ctx, f, gracePeriod)
		f.engine.ApplyReplicated(unlockX())
		if grants := f.engine.takeReservedGrants(); grants != nil {
			t.Errorf("collected the grants %v, want none", grants)
		}
	})
}

// otherTable returns a separate table with the same contents as that of newFixture.
func otherTable(t *testing.T) *table.Table {
	k := newFixture(t).engine
	synctest.Wait() // until the lease clock has read it
	return k.table
}

// A new leader gives every hold its full TTL, including the holds of a restored table. It never
// revokes them as undelivered.
func TestNewLeaderRenewsAllHolds(t *testing.T) {
	for name, begin := range map[string]func(*fixture){
		"it leads":               func(f *fixture) { f.engine.StartClock() },
		"it has another table":   func(f *fixture) { f.engine.ReplaceTable(otherTable(f.T)) },
		"it leads after another": func(f *fixture) { f.engine.clock = nil; f.engine.StartClock() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				time.Sleep(time.Minute)
				synctest.Wait()
				before := f.engine.table
				begin(f)
				if left, held := f.engine.timeLeft("x", "a"); left != time.Hour || held != 0 {
					t.Errorf("%v left, held for %v; want 1h and 0", left, held)
				}
				if undo := f.engine.revocation("a", []holdfast.Token{{Key: "x", Version: 1}}); undo != nil {
					t.Errorf("the hold may be revoked as undelivered: %v", undo)
				}
				if (f.engine.table == before) != (name != "it has another table") {
					t.Error("the engine has the wrong table")
				}
			})
		})
	}
}

// Without the lease clock, a follower knows neither the remaining times nor what was delivered. Another table does not change
// that.
func TestFollowerHasNoLeaseClock(t *testing.T) {
	k := New(0)
	k.ApplyReplicated(&table.Command{Op: table.Lock, UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	k.ApplyReplicated(&table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
	lock := k.get("x", 1)
	if len(lock.Waiters) != 1 || lock.Waiters[0].Waited != 0 {
		t.Errorf("%+v", lock)
	}
	if len(lock.Holders) != 1 || lock.Holders[0].Exp != 0 || lock.Holders[0].Held != 0 {
		t.Errorf("%+v", lock)
	}
	refused := k.Apply(&table.Command{Op: table.Lock, UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if len(refused.Blockers) != 1 || refused.Blockers[0].Exp != 0 {
		t.Errorf("%+v", refused.Blockers)
	}
	tokens := []holdfast.Token{{Key: "x", Version: 1}}
	if until, undo := k.deliver("a", tokens), k.revocation("a", tokens); untilExpiry(time.Now(), until) != 0 || undo != nil {
		t.Errorf("%v left, revocation %v; want neither", untilExpiry(time.Now(), until), undo)
	}
	k.ReplaceTable(table.New(7))
	if k.clock != nil || k.Version() != 7 {
		t.Errorf("clock %v, version %d", k.clock, k.Version())
	}
}

// The lease clock proposes the end of all expired holds, in batches, and writes nothing while none expires.
func TestExpiredHoldsAreProposed(t *testing.T) {
	for _, many := range []int{0, 1, holdBatch, holdBatch + 1, 3 * holdBatch} {
		bubble.Test(t, func(t *testing.T) {
			f := newFixture(t)
			ctx, end := context.WithCancel(t.Context())
			defer end()
			for i := range many {
				f.engine.Apply(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys(fmt.Sprint(i)), Exp: time.Minute})
			}
			proposed := 0
			f.intercept(func(*table.Command) error { proposed++; return nil })
			go f.engine.RunClock(ctx, f)
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			if want := (many + holdBatch - 1) / holdBatch; proposed != want {
				t.Errorf("%d commands for %d holds, want %d", proposed, many, want)
			}
			if got := f.Stats().Holds; got != 1 {
				t.Errorf("%d of %d holds are left", got-1, many)
			}
		})
	}
}

// The clock sleeps while there are no holds. A table that replaces the empty one wakes it.
func TestHoldsOfReplacedTableExpire(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.engine.ReplaceTable(table.New(0))
		ctx, end := context.WithCancel(t.Context())
		defer end()
		go f.engine.RunClock(ctx, f)
		synctest.Wait()
		f.engine.ReplaceTable(otherTable(t))
		time.Sleep(3 * time.Hour) // the hour of a, and then that of b
		if got := f.Stats().Holds; got != 0 {
			t.Errorf("%d holds are left", got)
		}
	})
}

// Replacing the table makes waiting requests resubmit, and gaining leadership terminates watches.
// Losing leadership does both.
func TestRedirectEndsWaitsAndWatches(t *testing.T) {
	for name, test := range map[string]struct {
		away              func(*fixture)
		waiters, watchers bool
	}{
		"another table":       {func(f *fixture) { f.engine.ReplaceTable(otherTable(f.T)) }, true, false},
		"it begins to lead":   {func(f *fixture) { f.engine.StartClock() }, false, true},
		"it stops leading":    {func(f *fixture) { f.engine.Redirect() }, true, true},
		"nothing has changed": {func(*fixture) {}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				ctx, end := context.WithCancel(t.Context())
				defer end()
				go f.Lock(ctx, holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("x"), Wait: time.Minute})
				synctest.Wait()
				events, err := f.Watch(ctx, holdfast.WatchRequest{})
				if err != nil {
					t.Fatal(err)
				}
				watched := make(chan error, 9)
				go func() {
					for _, err := range events {
						watched <- err
					}
				}()
				var again atomic.Int32
				f.lockInBackground(ctx, time.Minute)
				f.intercept(func(cmd *table.Command) error {
					if cmd.Op == table.Lock {
						again.Add(1)
					}
					return nil
				})
				test.away(f)
				synctest.Wait()
				if want := map[bool]int32{true: 2}[test.waiters]; again.Load() != want {
					t.Errorf("%d waiting requests ask again, want %d", again.Load(), want)
				}
				if away := len(watched) == 1 && holdfast.ErrorCode(<-watched) == holdfast.CodeUnavailable; away != test.watchers {
					t.Errorf("the watch has ended: %v", away)
				}
				f.Stop()
				f.Wait()
			})
		})
	}
}

// After a step-down, every Expire command fails, and its holds become due again a second later. On a
// slow machine, a full batch is then always due. RunClock must return anyway, and leave the holds to
// the next period of leadership.
func TestClockStopsDespiteOverdueHolds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for i := range 4 * holdBatch {
			f.engine.Apply(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys(fmt.Sprint(i)), Exp: time.Minute})
		}
		leading, stepDown := context.WithCancel(t.Context())
		defer stepDown()
		proposed := 0
		f.intercept(func(*table.Command) error {
			proposed++
			if proposed == 100 {
				t.Fatalf("RunClock has proposed %d commands and is still running, want it to return after the first", proposed)
			}
			stepDown()
			time.Sleep(time.Second)
			return leading.Err()
		})
		f.engine.RunClock(leading, f)
		if proposed != 1 {
			t.Errorf("RunClock proposed %d commands, want 1", proposed)
		}

		f.stopIntercepting()
		f.engine.StartClock()
		leadingAgain, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()
		f.engine.RunClock(leadingAgain, f)
		if got := f.Stats().Holds; got != 1 {
			t.Errorf("%d holds are left after the next period of leadership, want only the fixture's hold", got)
		}
	})
}
