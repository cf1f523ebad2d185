package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// lockSent is the body of a lock request.
type lockSent struct {
	UID    string   `json:"uid"`
	Within []string `json:"within"`
}

// locks returns the lock requests that have arrived.
func (s *script) locks(t *testing.T) (locks []lockSent) {
	t.Helper()
	for _, sent := range s.sent {
		body, isLock := strings.CutPrefix(sent.text, "POST /lock ")
		if !isLock {
			continue
		}
		var lock lockSent
		if err := json.Unmarshal([]byte(body), &lock); err != nil {
			t.Fatal(err)
		}
		locks = append(locks, lock)
	}
	return locks
}

func TestNestedHoldsNameTheirOuterOwners(t *testing.T) {
	withScript(t, "a", []line{isGranted}, func(t *testing.T, c *client.Client, s *script) {
		hold := func(ctx context.Context, options ...client.Option) context.Context {
			t.Helper()
			held, err := c.Hold(ctx, holdfast.Keys("x"), append(options, client.Wait(0))...)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { held.Unlock(context.Background()) })
			return held.Context()
		}
		ctx := t.Context()
		for range holdfast.MaxWithin + 2 {
			ctx = context.WithValue(hold(ctx), s, s)
		}
		hold(ctx, client.UID("me"), client.Within("outside"))
		hold(t.Context(), client.UID("me"), client.Within("outside", "me"))
		hold(context.WithoutCancel(ctx))
		locks := s.locks(t)
		var outer []string // the innermost first
		for i, lock := range locks[:holdfast.MaxWithin+3] {
			if want := outer[:min(len(outer), holdfast.MaxWithin)]; !slices.Equal(lock.Within, want) {
				t.Errorf("request %d is within %q; want %q", i, lock.Within, want)
			}
			outer = slices.Insert(outer, 0, lock.UID)
		}
		if got := locks[len(locks)-2].Within; !slices.Equal(got, []string{"outside"}) {
			t.Errorf("with the option it is within %q", got)
		}
		if got := locks[len(locks)-1].Within; got != nil {
			t.Errorf("a request that outlives the outer holds names %q", got)
		}
	})
}

func TestNestedLocksInOppositeOrdersAreRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		ended := make(chan error, 2)
		work := func(outer, inner string) {
			c := w.network.client(t, "one") // as in its own process
			ended <- c.Do(ctx, holdfast.Keys(outer), func(ctx context.Context, _ []holdfast.Token) error {
				time.Sleep(time.Second) // by now the other one has its outer key
				return c.Do(ctx, holdfast.Keys(inner), func(context.Context, []holdfast.Token) error { return nil })
			})
		}
		go work("a", "b")
		go work("b", "a")
		rejected, done := <-ended, <-ended
		if rejected == nil { // the other one has ended at the same moment
			rejected, done = done, rejected
		}
		if holdfast.ErrorCode(rejected) != holdfast.CodeDeadlock || done != nil {
			t.Errorf("they ended with %v and %v; want one refusal", rejected, done)
		}
	})
}

func TestLockInsideAHoldDetectsDeadlocks(t *testing.T) {
	for name, test := range map[string]struct {
		uid, key string
		wait     time.Duration
		detach   bool
		want     holdfast.Code
	}{
		"cycle":            {"inner", "b", time.Minute, false, holdfast.CodeDeadlock},
		"own key":          {"inner", "a", time.Minute, false, holdfast.CodeDeadlock},
		"no wait":          {"inner", "a", 0, false, holdfast.CodeLocked},
		"detached cycle":   {"inner", "b", time.Minute, true, holdfast.CodeLocked},
		"detached own key": {"inner", "a", time.Minute, true, holdfast.CodeLocked},
		"same owner":       {"outer", "a", time.Minute, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				other := make(chan error, 1)
				err := w.client.Do(t.Context(), holdfast.Keys("a"), func(ctx context.Context, _ []holdfast.Token) error {
					go func() {
						other <- w.client.Do(t.Context(), holdfast.Keys("b"), func(ctx context.Context, _ []holdfast.Token) error {
							return w.client.Do(ctx, holdfast.Keys("a"), func(context.Context, []holdfast.Token) error { return nil })
						})
					}()
					time.Sleep(time.Second) // by now the other work holds b and waits for a
					if test.detach {
						ctx = context.WithoutCancel(ctx)
					}
					_, err := w.client.Lock(ctx, holdfast.LockRequest{UID: test.uid, Keys: holdfast.Keys(test.key), Wait: test.wait})
					return err
				}, client.UID("outer"))
				if holdfast.ErrorCode(err) != test.want || test.want == "" && err != nil {
					t.Errorf("Lock returned %v; want the code %q", err, test.want)
				}
				if err := <-other; err != nil {
					t.Errorf("the other work returned %v; want no error", err)
				}
			})
		})
	}
}

// ownContext is a context as of a web framework: its parent is in a field.
type ownContext struct{ parent context.Context }

func (c ownContext) Deadline() (time.Time, bool) { return c.parent.Deadline() }
func (c ownContext) Done() <-chan struct{}       { return c.parent.Done() }
func (c ownContext) Err() error                  { return c.parent.Err() }
func (c ownContext) Value(key any) any           { return c.parent.Value(key) }

// detached has a Done channel of its own, which says nothing about the hold.
type detached struct{ ownContext }

func (detached) Done() <-chan struct{} { return make(chan struct{}) }

func TestWorkThatWaitsForItselfIsToldSo(t *testing.T) {
	for name, test := range map[string]struct {
		wrap func(context.Context) context.Context
		code holdfast.Code
		wait time.Duration
	}{
		"standard library": {func(ctx context.Context) context.Context {
			ctx, cancel := context.WithCancel(context.WithValue(ctx, t, t))
			t.Cleanup(cancel)
			return ctx
		}, holdfast.CodeDeadlock, 0},
		"context type of the program": {func(ctx context.Context) context.Context { return ownContext{ctx} }, holdfast.CodeDeadlock, 0},
		"WithoutCancel":               {context.WithoutCancel, holdfast.CodeLocked, time.Minute},
		"Done channel of its own":     {func(ctx context.Context) context.Context { return detached{ownContext{ctx}} }, holdfast.CodeLocked, time.Minute},
	} {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				nothing := func(context.Context, []holdfast.Token) error { return nil }
				var began time.Time
				err := w.client.Do(t.Context(), holdfast.Keys("x"), func(ctx context.Context, _ []holdfast.Token) error {
					began = time.Now()
					ctx, cancel := context.WithTimeout(test.wrap(ctx), time.Minute)
					defer cancel()
					return w.client.Do(ctx, holdfast.Keys("x"), nothing)
				})
				rejection, _ := errors.AsType[*holdfast.Error](err)
				if rejection == nil || rejection.Code != test.code || time.Since(began) != test.wait || !strings.Contains(err.Error(), "the work") {
					t.Errorf("%v after %v", err, time.Since(began))
					if test.code == holdfast.CodeDeadlock {
						t.Error("endsWith needs the parent of a context in its field Context: has package context changed?")
					}
				}
			})
		})
	}
}
