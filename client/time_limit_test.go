package client_test

import (
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"holdfast"
	"holdfast/client"
)

// The limit in these tests is no multiple of the interval between renewals. The last renewal comes
// at 60 s, so the grace period ends at 87 s, and the lock expires at 90 s.
const (
	workLimit  = 65 * time.Second
	limitedTTL = 30 * time.Second
	graceEnd   = 87 * time.Second
	expiryTime = 90 * time.Second

	outlastedLog = "WARN work is still running after its time limit, and its lock no longer protects it"
)

func limited(more ...client.Option) []client.Option {
	return append([]client.Option{client.TimeLimit(workLimit), client.Exp(limitedTTL)}, more...)
}

// limitedCall runs work under a time limit with the key x.
type limitedCall func(work func(context.Context) error, more ...client.Option) error

// withDoAndOnce runs a test in virtual time for Do, and for Once with isJob set.
func withDoAndOnce(t *testing.T, test func(t *testing.T, w *world, call limitedCall, isJob bool)) {
	for name, isJob := range map[string]bool{"Do": false, "Once": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				test(t, w, func(work func(context.Context) error, more ...client.Option) error {
					withTokens := func(ctx context.Context, _ []holdfast.Token) error { return work(ctx) }
					if !isJob {
						return w.client.Do(t.Context(), holdfast.Keys("x"), withTokens, limited(more...)...)
					}
					_, err := w.client.Once(t.Context(), "x", night, withTokens, limited(more...)...)
					return err
				}, isJob)
			})
		})
	}
}

// wantRun checks the outcome of the only run of the job x, and that only a success marks it as done.
func (w *world) wantRun(want string) {
	w.t.Helper()
	got, done := w.outcomes(), w.doneFor() > 0
	if !slices.Equal(got, []string{want}) || done != strings.HasPrefix(want, "succeeded") {
		w.t.Errorf("got the runs %q, done: %t; want %q", got, done, want)
	}
}

// wantExpiry sleeps until expiryTime after began, and checks that x becomes free at that time.
func (w *world) wantExpiry(began time.Time) {
	w.t.Helper()
	time.Sleep(expiryTime - time.Since(began) - time.Second)
	before := w.holder()
	time.Sleep(2 * time.Second)
	if after := w.holder(); before == "" || after != "" {
		w.t.Errorf("the holder is %q before %v and %q afterwards, want an expiry", before, expiryTime, after)
	}
}

func TestWorkThatEndsAfterItsLimitButWithinTheGracePeriod(t *testing.T) {
	const late = graceEnd - time.Second
	for name, c := range map[string]struct {
		work func(context.Context) error
		want []error // nil for a success
	}{
		"fails when it is canceled": {
			func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
			[]error{client.ErrTimeLimit, context.Canceled},
		},
		"fails without being notified": {
			func(context.Context) error { time.Sleep(late); return errCanceled },
			[]error{client.ErrTimeLimit, errCanceled},
		},
		"returns nil after calling Done": {
			func(ctx context.Context) error { _ = ctx.Done(); time.Sleep(late); return nil },
			[]error{client.ErrTimeLimit},
		},
		"returns nil after an error from Err": {
			func(ctx context.Context) error { time.Sleep(late); _ = ctx.Err(); return nil },
			[]error{client.ErrTimeLimit},
		},
		"returns nil without being notified": {
			func(ctx context.Context) error { _ = ctx.Err(); time.Sleep(late); return nil },
			nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, isJob bool) {
				log := recordLog(t, &logRecorder{})
				err := call(c.work)
				for _, want := range c.want {
					if !errors.Is(err, want) {
						t.Errorf("got %v, want an error that wraps %v", err, want)
					}
				}
				if c.want == nil && err != nil || errors.Is(err, client.ErrLost) || w.holder() != "" {
					t.Errorf("got %v and the holder %q, want %v and a free key", err, w.holder(), c.want)
				}
				switch {
				case isJob && c.want == nil:
					w.wantRun("succeeded|")
				case isJob:
					w.wantRun("failed|failed with error TimeLimit")
				}
				time.Sleep(limitedTTL)
				log.want(t)
			})
		})
	}
}

func TestTimeLimitCountsFromTheStartOfTheWork(t *testing.T) {
	withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, _ bool) {
		if _, err := w.client.Lock(t.Context(), holdfast.LockRequest{UID: "other", Keys: holdfast.Keys("x"), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
		w.network.slow(time.Second) // Once sends another request between the grant and the work
		err := call(func(ctx context.Context) error {
			began := time.Now()
			<-ctx.Done()
			_, hasDeadline := ctx.Deadline()
			if took, cause := time.Since(began), context.Cause(ctx); took != workLimit || cause != client.ErrTimeLimit || hasDeadline {
				t.Errorf("canceled after %v with %v, deadline: %t; want ErrTimeLimit after %v and no deadline", took, cause, hasDeadline, workLimit)
			}
			return context.Cause(ctx)
		})
		if want := "the work exceeded its time limit of 1m5s"; err == nil || err.Error() != want {
			t.Errorf("got %v, want %q", err, want)
		}
	})
}

func TestWorkThatEndsBeforeItsLimitKeepsItsResult(t *testing.T) {
	withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, _ bool) {
		if err := call(func(context.Context) error { return errCanceled }); err != errCanceled {
			t.Errorf("got %v, want the error of the work", err)
		}
		err := call(func(ctx context.Context) error {
			_ = ctx.Done()
			time.Sleep(workLimit - time.Millisecond)
			w.network.slow(time.Second) // the limit passes while the success is recorded
			return nil
		})
		if err != nil {
			t.Errorf("got %v, want a success", err)
		}
	})
}

func TestTimeLimitHasNoMaximum(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.TimeLimit(math.MaxInt64), client.AtLeast(time.Second))
		time.Sleep(time.Minute)
		w.wantHeld(held)
	})
}

func TestHungWorkLosesItsLock(t *testing.T) {
	for name, options := range map[string][]client.Option{"default": nil, "Linger": {client.Linger(time.Hour)}} {
		t.Run(name, func(t *testing.T) {
			withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, isJob bool) {
				log := recordLog(t, &logRecorder{})
				err := call(func(context.Context) error {
					began := time.Now()
					time.Sleep(graceEnd - time.Millisecond)
					log.want(t)
					time.Sleep(time.Millisecond)
					log.want(t, outlastedLog)
					w.wantExpiry(began)
					return errCanceled
				}, options...)
				want := "the work exceeded its time limit of 1m5s, and the lock has expired; the work ended with: " + errCanceled.Error()
				if !errors.Is(err, client.ErrTimeLimit) || !errors.Is(err, client.ErrLost) || !errors.Is(err, errCanceled) || err.Error() != want {
					t.Errorf("got %v, want %q, which wraps ErrTimeLimit, ErrLost and the error of the work", err, want)
				}
				if isJob {
					w.wantRun("lost|")
				}
				log.want(t)
			})
		})
	}
}

// The server still has the lock when the work ends, so an unlock would succeed.
func TestJobThatEndsJustAfterTheGracePeriodIsNotUnlocked(t *testing.T) {
	withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, isJob bool) {
		recordLog(t, &logRecorder{})
		began := time.Now()
		err := call(func(context.Context) error { time.Sleep(graceEnd + time.Second); return nil })
		if !errors.Is(err, client.ErrTimeLimit) || !errors.Is(err, client.ErrLost) {
			t.Errorf("got %v, want ErrTimeLimit and ErrLost", err)
		}
		if isJob {
			w.wantExpiry(began)
			w.wantRun("lost|")
		} else if w.holder() != "" {
			t.Errorf("the holder is %q, want a free key", w.holder())
		}
	})
}

func TestTimeLimitOfALockWithoutACallback(t *testing.T) {
	for name, acquire := range map[string]func(w *world) *client.Held{
		"Hold":        func(w *world) *client.Held { return w.hold(limited()...) },
		"UntilUnlock": func(w *world) *client.Held { return w.hold(limited(client.UntilUnlock())...) },
		"Linger":      func(w *world) *client.Held { return w.hold(limited(client.Linger(time.Hour))...) },
		"Slot": func(w *world) *client.Held {
			held, _, err := w.client.Slot(w.t.Context(), "x", 2, limited()...)
			if err != nil {
				w.t.Fatal(err)
			}
			return held
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				log := recordLog(t, &logRecorder{})
				held, began := acquire(w), time.Now()
				<-held.Context().Done()
				if took, cause := time.Since(began), context.Cause(held.Context()); took != workLimit || cause != client.ErrTimeLimit {
					t.Errorf("canceled after %v with %v, want ErrTimeLimit after %v", took, cause, workLimit)
				}
				if want := graceEnd - workLimit; held.Err() != nil || held.Left() != want {
					t.Errorf("at the limit: got %v with %v left, want a valid lock with %v left", held.Err(), held.Left(), want)
				}
				w.wantExpiry(began)
				if err := held.Err(); !errors.Is(err, client.ErrTimeLimit) || !errors.Is(err, client.ErrNotExtended) {
					t.Errorf("after the expiry: got %v, want ErrTimeLimit and ErrNotExtended", err)
				}
				log.want(t, outlastedLog)
			})
		})
	}
}

func TestTimeLimitStopsTheRenewalsOfABoundLock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		recordLog(t, &logRecorder{})
		held := w.hold(limited(client.Bind())...)
		time.Sleep(workLimit + limitedTTL + time.Second)
		if !errors.Is(held.Err(), client.ErrTimeLimit) || w.holder() != "" {
			t.Errorf("got %v and the holder %q, want ErrTimeLimit and a free key", held.Err(), w.holder())
		}
	})
}

func TestObserverSeesALossOnlyAfterTheGracePeriod(t *testing.T) {
	observed(t, func(t *testing.T, w *world, o *observer) {
		recordLog(t, &logRecorder{})
		w.hold(limited()...)
		time.Sleep(graceEnd - time.Second)
		during := o.take()
		time.Sleep(limitedTTL)
		if after := o.take(); during != "granted" || after != "lost" {
			t.Errorf("got %q until the end of the grace period and %q afterwards, want granted and lost", during, after)
		}
	})
}

func TestRenewalInFlightAtTheLimitIsIgnored(t *testing.T) {
	observed(t, func(t *testing.T, w *world, o *observer) {
		recordLog(t, &logRecorder{})
		held := w.hold(client.Exp(limitedTTL), client.TimeLimit(limitedTTL/3+time.Second))
		w.network.slow(2 * time.Second)
		defer w.network.slow(0)
		time.Sleep(20 * time.Second)
		if events, want := o.take(), 7*time.Second; held.Left() != want || held.Trouble() != nil || events != "granted" {
			t.Errorf("got %v left, the trouble %v and the events %q; want %v and no failed renewal", held.Left(), held.Trouble(), events, want)
		}
	})
}

func TestTimeLimitStopsRenewalsAfterAnOutage(t *testing.T) {
	for name, outage := range map[string]time.Duration{"that ends before the limit": 35 * time.Second, "that spans the limit": 70 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, isJob bool) {
				log := recordLog(t, &logRecorder{})
				err := call(func(context.Context) error {
					w.outlast(outage)
					w.network.setCut(true)
					time.Sleep(outage)
					w.network.setCut(false)
					time.Sleep(workLimit + limitedTTL - outage)
					if w.holder() != "" {
						t.Errorf("the holder is %q one TTL after the limit, want a free key", w.holder())
					}
					log.mu.Lock()
					defer log.mu.Unlock()
					if !slices.Contains(log.messages, outlastedLog) {
						t.Errorf("got the log %q, want %q", log.messages, outlastedLog)
					}
					return nil
				})
				if !errors.Is(err, client.ErrTimeLimit) || !errors.Is(err, client.ErrLost) {
					t.Errorf("got %v, want ErrTimeLimit and ErrLost", err)
				}
				if isJob {
					w.wantRun("lost|")
				}
			})
		})
	}
}

// A limit that stayed armed after such an unlock would poll without a pause once the TTL had passed.
func TestLockThatEndsBeforeItsLimitDisarmsIt(t *testing.T) {
	for want, end := range map[error]func(*world) error{
		client.ErrUnlocked: func(w *world) error { return w.hold(client.UID("a")).Unlock(w.t.Context()) },
		client.ErrEnded: func(w *world) error {
			_, err := w.client.Force(w.t.Context(), holdfast.ForceRequest{Key: "x"})
			return err
		},
	} {
		withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, _ bool) {
			err := call(func(context.Context) error {
				time.Sleep(workLimit - 10*time.Second)
				if err := end(w); err != nil {
					t.Error(err)
				}
				time.Sleep(11 * time.Second)
				return errors.New("late")
			}, client.UID("a"))
			if !errors.Is(err, want) || errors.Is(err, client.ErrTimeLimit) {
				t.Errorf("got %q, want %q without ErrTimeLimit", err, want)
			}
		})
	}
}

func TestTimeLimitIncludesASuspend(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		held := w.hold(client.Exp(time.Hour), client.TimeLimit(time.Minute))
		done, began := held.Context().Done(), time.Now()
		synctest.Wait()
		suspend(time.Minute)
		<-done
		if took, cause := time.Since(began), context.Cause(held.Context()); took > time.Second || cause != client.ErrTimeLimit {
			t.Errorf("canceled %v after the suspend with %v, want ErrTimeLimit within a second", took, cause)
		}

		_ = held.Unlock(t.Context())
		held = w.hold(client.Exp(time.Hour), client.TimeLimit(time.Minute))
		suspend(time.Minute)
		if held.Context().Err() == nil {
			t.Error("the context is not canceled before any timer has fired")
		}
	})
}

// After a suspend, the timer of a renewal can fire before the timer of the limit.
func TestNoRenewalIsSentAfterTheLimit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		recordLog(t, &logRecorder{})
		// The renewal counts from the request, and the other timers count from the slow response.
		began := time.Now()
		w.network.slow(50 * time.Millisecond)
		w.hold(client.Exp(limitedTTL), client.TimeLimit(12*time.Second))
		w.network.slow(0)
		time.Sleep(limitedTTL/3 - time.Since(began) - time.Millisecond)
		suspend(12 * time.Second)
		time.Sleep(limitedTTL - 5*time.Second)
		if w.holder() != "" {
			t.Errorf("the holder is %q after the TTL of the grant, want a free key", w.holder())
		}
	})
}

func TestNestedLockIsRenewedUntilItsOwnLimit(t *testing.T) {
	withDoAndOnce(t, func(t *testing.T, w *world, call limitedCall, _ bool) {
		recordLog(t, &logRecorder{})
		ran := false
		err := call(func(ctx context.Context) error {
			return w.client.Do(ctx, holdfast.Keys("item"), func(context.Context, []holdfast.Token) error {
				ran = true
				time.Sleep(10 * time.Minute)
				if w.holder() != "" || w.holderOf("item") == "" {
					t.Errorf("the holders are %q and %q, want only the inner lock", w.holder(), w.holderOf("item"))
				}
				time.Sleep(limitedTTL)
				if w.holderOf("item") != "" {
					t.Error("the inner lock has outlasted its own limit")
				}
				return nil
			}, client.TimeLimit(10*time.Minute))
		})
		if !ran || !errors.Is(err, client.ErrTimeLimit) {
			t.Errorf("got %v, and the inner work ran: %t; want ErrTimeLimit after that work", err, ran)
		}
	})
}

func TestDoWithoutALimitKeepsItsLockWhileTheWorkHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		holder := ""
		err := w.client.Do(ctx, holdfast.Keys("x"), func(context.Context, []holdfast.Token) error {
			time.Sleep(10 * time.Minute)
			holder = w.holder()
			return nil
		})
		if err != nil || holder == "" {
			t.Errorf("got %v, and the holder %q at the end of the work; want nil and a holder", err, holder)
		}
	})
}

func TestInvalidTimeLimitIsRejectedBeforeAnyRequest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		wantInvalid := func(call string, err error, want string) {
			t.Helper()
			if holdfast.ErrorCode(err) != holdfast.CodeInvalid || !strings.Contains(err.Error(), "time limit: "+want) {
				t.Errorf("%s: got %v, want CodeInvalid with %q", call, err, want)
			}
		}
		work := func(context.Context, []holdfast.Token) error { return nil }
		for want, options := range map[string][]client.Option{
			"must be more than 0s, not 0s":                       {client.TimeLimit(0)},
			"must be more than 0s, not -1s":                      {client.TimeLimit(-time.Second)},
			"must not be shorter than AtLeast (1m0s), but is 1s": {client.TimeLimit(time.Second), client.AtLeast(time.Minute)},
		} {
			wantInvalid("Do", w.client.Do(ctx, holdfast.Keys("x"), work, options...), want)
			_, err := w.client.Hold(ctx, holdfast.Keys("x"), options...)
			wantInvalid("Hold", err, want)
			_, err = w.client.Once(ctx, "x", night, work, options...)
			wantInvalid("Once", err, want)
			_, _, err = w.client.Slot(ctx, "x", 2, options...)
			wantInvalid("Slot", err, want)
		}
		scheduled := func(context.Context, []holdfast.Token, time.Time) error { return nil }
		wantInvalid("Schedule", w.client.Schedule(ctx, "x", "@daily UTC", scheduled, client.TimeLimit(0)), "must be more than 0s")

		election := w.client.Election("x", client.TimeLimit(time.Hour))
		_, err := election.Campaign(ctx)
		wantInvalid("Campaign", err, "cannot be used in an election")
		wantInvalid("Lead", election.Lead(ctx, func(context.Context, holdfast.Token) error { return nil }), "cannot be used in an election")
		if got := w.network.connections(); got != 0 {
			t.Errorf("the client opened %d connections, want none", got)
		}
	})
}

// A pending timer or a goroutine would keep its Held reachable, and with it the value in the Held's
// context. No virtual time passes, so no timer can fire and clean up after itself.
func TestFinishedLocksWithLimitsLeaveNothingBehind(t *testing.T) {
	type markerKey struct{}
	type marker [64]byte // smaller objects share their allocation
	inVirtualTime(t, func(t *testing.T, w *world) {
		limit := client.TimeLimit(time.Hour)
		lockAndUnlock := func(i int) weak.Pointer[marker] {
			value := new(marker)
			ctx := context.WithValue(t.Context(), markerKey{}, value)
			var err error
			if i%2 == 0 {
				err = w.client.Do(ctx, holdfast.Keys("x"), func(context.Context, []holdfast.Token) error { return nil }, limit)
			} else {
				var held *client.Held
				held, err = w.client.Hold(ctx, holdfast.Keys("x"), limit)
				err = errors.Join(err, held.Unlock(ctx))
			}
			if err != nil {
				t.Fatal(err)
			}
			return weak.Make(value)
		}
		lockAndUnlock(0) // opens the connection
		synctest.Wait()
		goroutines := runtime.NumGoroutine()
		markers := make([]weak.Pointer[marker], 10_000)
		for i := range markers {
			markers[i] = lockAndUnlock(i)
		}
		synctest.Wait()
		runtime.GC()
		reachable := slices.DeleteFunc(markers, func(m weak.Pointer[marker]) bool { return m.Value() == nil })
		// The runtime removes stopped timers lazily, and goroutines of other tests come and go.
		const slack = 100
		if added := runtime.NumGoroutine() - goroutines; len(reachable) > slack || added > slack {
			t.Errorf("%d locks are still in memory, and %d goroutines were added; want at most %d", len(reachable), added, slack)
		}
	})
}
