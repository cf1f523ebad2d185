package client_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/locks/storeapi"
)

const night = 20 * time.Hour

// job is a call of Once with the key x, which counts how often it runs.
type job struct {
	*world
	runs atomic.Int32
}

func (j *job) once(work func(ctx context.Context) error, options ...client.Option) (ran bool, err error) {
	return j.client.Once(j.t.Context(), "x", night, func(ctx context.Context, _ []holdfast.Token) error {
		j.runs.Add(1)
		return work(ctx)
	}, options...)
}

func succeeds(context.Context) error { return nil }

func wantOnce(t *testing.T, what string, ran, wantRan bool, err, wantErr error) {
	t.Helper()
	if ran != wantRan || !errors.Is(err, wantErr) {
		t.Errorf("%s: ran is %t and the error %v; want %t and %v", what, ran, err, wantRan, wantErr)
	}
}

// doneFor returns the remaining TTL of the key x/done, which records the job's success. It returns
// 0 if that key is free.
func (w *world) doneFor() time.Duration {
	w.t.Helper()
	state, err := w.store.Get(w.t.Context(), "x/done")
	if err != nil {
		w.t.Fatal(err)
	}
	if len(state.Holders) == 0 {
		return 0
	}
	return state.Holders[0].Exp
}

func TestOnceReturnsWhenTheJobIsDone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		var callers sync.WaitGroup
		var did atomic.Int32
		for range 6 {
			callers.Go(func() {
				ran, err := j.once(func(context.Context) error {
					time.Sleep(time.Hour)
					if j.runs.Load() < 3 {
						return errCanceled
					}
					return nil
				}, client.Note("nightly"))
				switch {
				case errors.Is(err, errCanceled) && ran: // the next one in the queue runs it
				case err != nil:
					t.Error(err)
				case ran:
					did.Add(1)
				}
				if err == nil && w.doneFor() == 0 {
					t.Error("a call has returned before the job was done")
				}
			})
		}
		callers.Wait()
		if j.runs.Load() != 3 || did.Load() != 1 {
			t.Errorf("after two failures, %d runs, and %d calls that did the job; want 3 and 1", j.runs.Load(), did.Load())
		}
		time.Sleep(night - 5*time.Second)
		ran, err := j.once(succeeds)
		wantOnce(t, "before the end of done", ran, false, err, nil)
		time.Sleep(10 * time.Second)
		ran, err = j.once(succeeds)
		wantOnce(t, "after it", ran, true, err, nil)
	})
}

// AtLeast is for the run of the job, and not for calls that only see that it is done.
func TestAtLeastOfADoneJobDelaysOthersOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j, began := job{world: w}, time.Now()
		var callers sync.WaitGroup
		for range 5 {
			callers.Go(func() {
				if _, err := j.once(succeeds, client.AtLeast(time.Minute)); err != nil {
					t.Error(err)
				}
			})
		}
		if callers.Wait(); j.runs.Load() != 1 || time.Since(began) > 61*time.Second {
			t.Errorf("%d runs; all calls returned after %v, want a minute", j.runs.Load(), time.Since(began))
		}
	})
}

func TestJobInProgressIsNotDone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		_, err := j.once(func(ctx context.Context) error {
			ran, err := j.client.Once(t.Context(), "x", night, nothing, client.Wait(0))
			if ran || holdfast.ErrorCode(err) != holdfast.CodeLocked {
				t.Errorf("in progress: ran is %t and the error %v; want CodeLocked", ran, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		w.hold() // as a call does that looks whether the job is done
		ran, err := j.once(succeeds, client.Wait(0))
		wantOnce(t, "done, and another caller looks", ran, false, err, nil)
	})
}

func TestJobWhoseHoldIsLostIsNotDone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		ran, err := j.once(func(ctx context.Context) error {
			w.network.setCut(true)
			<-ctx.Done()
			w.network.setCut(false)
			return nil
		})
		wantOnce(t, "lost during the work", ran, true, err, client.ErrLost)
		if w.doneFor() != 0 {
			t.Error("it counts as done")
		}
	})
}

// The hold is released by force while the success is recorded.
func TestRecordedJobIsDoneWhateverBecomesOfItsHold(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		ran, err := j.once(func(context.Context) error {
			_, err := w.store.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
			return err
		})
		wantOnce(t, "released by force", ran, true, err, nil)
		if w.doneFor() != night {
			t.Errorf("done for %v, want %v", w.doneFor(), night)
		}
	})
}

func TestSuccessIsRecordedAfterTheEndOfTheContext(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithCancel(t.Context())
		ran, err := w.client.Once(ctx, "x", night, func(context.Context, []holdfast.Token) error {
			cancel()
			return nil
		})
		wantOnce(t, "cancelled at the end of the work", ran, true, err, nil)
		if w.doneFor() != night || w.holder() != "" {
			t.Errorf("done for %v, and held by %q", w.doneFor(), w.holder())
		}
	})
}

func TestSuccessIsRecordedAfterAnOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		j := job{world: w}
		ran, err := j.once(func(context.Context) error {
			w.network.setCut(true)
			time.AfterFunc(time.Minute, func() { w.network.setCut(false) })
			return nil
		}, client.Exp(5*time.Minute))
		wantOnce(t, "an outage of a minute", ran, true, err, nil)
		if w.doneFor() == 0 {
			t.Error("the success is not recorded")
		}
	})
}

// unrecording is a store that rejects lock requests for KEY/done, so a job cannot record its
// success.
type unrecording struct {
	storeapi.Store
	refusal error
}

func (s unrecording) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if strings.HasSuffix(req.Keys[0].Key, "/done") {
		return holdfast.Grant{}, s.refusal
	}
	return s.Store.Lock(ctx, req)
}

func (s unrecording) StartLock(_ context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	return storeapi.Lazy(s.Lock, req), nil
}

// Successful work is never reported as a failure: a queue would repeat it.
func TestJobIsDoneEvenIfItsSuccessCannotBeRecorded(t *testing.T) {
	for name, try := range map[string]struct {
		refusal error
		takes   time.Duration // at most
	}{
		"an outage":           {nil, 11 * time.Minute},
		"no right to the key": {&holdfast.Error{Code: holdfast.CodeForbidden, Message: "no right"}, time.Second},
		"too many holds":      {&holdfast.Error{Code: holdfast.CodeLimit, Message: "too many holds"}, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				o := &observer{}
				w.network.serve(t, "two", unrecording{w.store, try.refusal})
				w.client = connectWith(t, client.Options{Transport: w.network.transport(t), Observer: o}, "two")
				j := job{world: w}
				began := time.Now()
				ran, err := j.once(func(context.Context) error {
					w.network.setCut(try.refusal == nil)
					return nil
				})
				wantOnce(t, "after the work", ran, true, err, nil)
				if took := time.Since(began); took > try.takes {
					t.Errorf("it took %v, want at most %v", took, try.takes)
				}
				if got := o.take(); !strings.Contains(got, string(client.NotRecorded)) {
					t.Errorf("the observer was told %q", got)
				}
				w.network.setCut(false)
			})
		})
	}
}

// failsCheck is a service whose Check returns err.
type failsCheck struct {
	storeapi.Store
	err error
}

func (s failsCheck) Check(context.Context, []string) (bool, error) {
	return false, s.err
}

func TestJobDoesNotRunIfTheCheckForItsDoneMarkerFails(t *testing.T) {
	for _, code := range []holdfast.Code{holdfast.CodeUnavailable, holdfast.CodeForbidden} {
		inVirtualTime(t, func(t *testing.T, w *world) {
			w.network.serve(t, "two", failsCheck{w.store, &holdfast.Error{Code: code, Message: "no check"}})
			w.client = connectWith(t, client.Options{Transport: w.network.transport(t)}, "two")
			j := job{world: w}
			ran, err := j.once(succeeds, client.Patience(time.Second))
			if ran || j.runs.Load() != 0 || holdfast.ErrorCode(err) != code {
				t.Errorf("ran is %t after %d runs, and the error is %v; want no run and the code %s", ran, j.runs.Load(), err, code)
			}
			if holder, done := w.holder(), w.doneFor(); holder != "" || done != 0 {
				t.Errorf("%s: the key is held by %q, and the job is done for %v; want neither", code, holder, done)
			}
		})
	}
}

func TestOnceRefusesWhatCannotBeRecorded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		longest := strings.Repeat("k", holdfast.MaxKey-len("/done"))
		for name, try := range map[string]struct {
			key     string
			done    time.Duration
			options []client.Option
			ok      bool
		}{
			"longest key":      {key: longest, done: night, ok: true},
			"key too long":     {key: longest + "k", done: night},
			"empty key":        {key: "", done: night},
			"no time":          {key: "a", done: 0},
			"negative time":    {key: "a", done: -1},
			"longest time":     {key: "b", done: holdfast.MaxExp, ok: true},
			"time too long":    {key: "a", done: holdfast.MaxExp + 1},
			"uid too long":     {key: "a", done: night, options: []client.Option{client.UID(strings.Repeat("u", holdfast.MaxUID))}},
			"path":             {key: "a", done: night, options: []client.Option{client.Path("tree/", "file")}},
			"uid of one's own": {key: "c", done: night, options: []client.Option{client.UID("me")}, ok: true},
		} {
			ran, err := w.client.Once(t.Context(), try.key, try.done, func(context.Context, []holdfast.Token) error { return nil }, try.options...)
			if ran != try.ok || !try.ok && holdfast.ErrorCode(err) != holdfast.CodeInvalid || try.ok && err != nil {
				t.Errorf("%s: ran is %t and the error %v", name, ran, err)
			}
		}
	})
}

// It tries to record the success for 5 s, and does not wait as long again to unlock the key.
func TestOnceReturnsInTimeWhenTheServerStandsStill(t *testing.T) {
	for name, deadline := range map[string]time.Duration{"cancelled": 0, "deadline": time.Second} {
		t.Run(name, func(t *testing.T) {
			onEachTransport(t, func(t *testing.T, w *world) {
				ctx, cancel := context.WithCancel(t.Context())
				if deadline > 0 {
					ctx, cancel = context.WithTimeout(t.Context(), deadline)
				}
				defer cancel()
				var ended time.Time
				ran, err := w.client.Once(ctx, "x", time.Hour, func(ctx context.Context, _ []holdfast.Token) error {
					w.network.standStill("one")
					if deadline == 0 {
						cancel()
					}
					<-ctx.Done()
					ended = time.Now()
					return nil
				}, client.Exp(time.Hour))
				if took := time.Since(ended); !ran || err != nil || took > 5100*time.Millisecond {
					t.Errorf("%t, %v, %v after the end of ctx", ran, err, took)
				}
				w.network.standStill("")
			})
		})
	}
}

// A leader runs a job, and the job ends well although the leadership has ended.
func TestJobUnderAHoldThatIsLostIsDone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		var ran bool
		var jobErr error
		w.client.Do(t.Context(), holdfast.Keys("leader"), func(ctx context.Context, _ []holdfast.Token) error {
			ran, jobErr = w.client.Once(ctx, "x", night, func(ctx context.Context, _ []holdfast.Token) error {
				w.store.Force(context.Background(), holdfast.ForceRequest{Key: "leader"})
				<-ctx.Done()
				time.Sleep(time.Second)
				return nil
			}, client.Exp(time.Minute))
			return nil
		})
		if !ran || jobErr != nil || w.doneFor() == 0 {
			t.Errorf("ran is %t, the error %v, done for %v", ran, jobErr, w.doneFor())
		}
	})
}

// secretive is a service that does not say who has a key.
type secretive struct{ storeapi.Store }

func (s secretive) GetLimited(context.Context, string, int) (holdfast.Lock, error) {
	return holdfast.Lock{}, &holdfast.Error{Code: holdfast.CodeForbidden, Message: "no right"}
}

func TestLogSaysWhatAJobWaitsFor(t *testing.T) {
	for want, wait := range map[string]func(w *world){
		"for another owner": func(w *world) { w.lockDirectly(time.Minute, holdfast.Ask{Key: "x"}) },
		"for a lock server": func(w *world) {
			w.network.setCut(true)
			time.AfterFunc(time.Minute, func() { w.network.setCut(false) })
		},
	} {
		t.Run(want, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				var log strings.Builder
				before := slog.Default()
				slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
				defer slog.SetDefault(before)
				w.network.serve(t, "two", secretive{w.store})
				w.client = connectWith(t, client.Options{Transport: w.network.transport(t), Patience: 10 * time.Minute}, "two")
				wait(w)
				j := job{world: w}
				ran, err := j.once(succeeds)
				wantOnce(t, want, ran, true, err, nil)
				if synctest.Wait(); strings.Count(log.String(), "waits") != 1 || !strings.Contains(log.String(), want) || strings.Contains(log.String(), "no right") {
					t.Errorf("the log says %q, want %q", log.String(), want)
				}
			})
		})
	}
}
