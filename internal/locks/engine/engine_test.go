package engine

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// The slices in a Result do not change with later commands, as those in a table.Outcome do.
func TestResultDoesNotChangeAfterwards(t *testing.T) {
	k := New(0)
	k.StartClock()
	lock := func(uid string, keys ...string) table.Command {
		return table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Hour}
	}
	extend := func(uid string, tokens ...holdfast.Token) table.Command {
		return table.Command{Op: table.Extend, UID: uid, Tokens: tokens, Exp: time.Hour}
	}
	results, before := []Result{}, []Result{}
	for _, cmd := range []table.Command{
		lock("a", "x"), lock("b", "y"), lock("c", "x"), lock("c", "y"),
		extend("a", holdfast.Token{Key: "x", Version: 9}), extend("b", holdfast.Token{Key: "y", Version: 8}),
		{Op: table.Force, Key: "x"}, {Op: table.Force, Key: "y"},
	} {
		r := k.Apply(&cmd)
		results = append(results, r)
		r.Tokens, r.Lost = slices.Clone(r.Tokens), slices.Clone(r.Lost)
		r.Freed, r.Blockers = slices.Clone(r.Freed), slices.Clone(r.Blockers)
		before = append(before, r)
	}
	for i, r := range results {
		for _, pair := range [][2]any{{r.Tokens, before[i].Tokens}, {r.Lost, before[i].Lost}, {r.Freed, before[i].Freed}, {r.Blockers, before[i].Blockers}} {
			if reflect.ValueOf(pair[0]).Len() > 0 && !reflect.DeepEqual(pair[0], pair[1]) {
				t.Errorf("result %d was %v, and has become %v", i, pair[1], pair[0])
			}
		}
	}
}

// A server that stops leaves the queue positions of its requests, so that their clients find them at the next leader.
func TestQueuePositionSurvivesItsServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		answer := f.lockInBackground(f.Context(), time.Minute)
		f.intercept(func(cmd *table.Command) error { t.Errorf("proposed %v, want no command", cmd.Op); return nil })
		f.Stop()
		f.wantUnknown(<-answer)
		f.wantWaiters(1)
		f.Wait()
	})
}

// The server ends its requests at the same time as the service stops. A waiting
// request may see both at once.
func TestQueuePositionSurvivesStoppedRequest(t *testing.T) {
	for range 20 {
		bubble.Test(t, func(t *testing.T) {
			f := newFixture(t)
			ctx, end := context.WithCancelCause(t.Context())
			answer := f.lockInBackground(ctx, time.Minute)
			f.intercept(func(cmd *table.Command) error { t.Errorf("proposed %v, want no command", cmd.Op); return nil })
			f.Stop()
			end(holdfast.Unavailable(nil, "the server is stopping"))
			f.wantUnknown(<-answer)
			f.wantWaiters(1)
			f.Wait()
		})
	}
}

// A server that stops still delivers a grant that it has, and still cancels the position of a client that has disconnected.
func TestStoppingServerDeliversGrant(t *testing.T) {
	for name, test := range map[string]struct {
		intercept func(f *fixture, end func())
		granted   bool
	}{
		"the request is granted":      {func(f *fixture, _ func()) { f.engine.Apply(unlockX()) }, true},
		"the client has disconnected": {func(_ *fixture, end func()) { end() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t)
				ctx, end := context.WithCancel(t.Context())
				defer end()
				answer := f.lockInBackground(ctx, time.Minute)
				test.intercept(f, end)
				f.Stop()
				if a := <-answer; (a.err == nil && len(a.Tokens) == 1) != test.granted {
					t.Errorf("got %v, %v, want a grant: %v", a.Grant, a.err, test.granted)
				}
				f.wantWaiters(0)
				f.Wait()
			})
		})
	}
}

// Stop ends watches, and Wait returns when the background work has ended.
func TestStopEndsBackgroundWork(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		events, err := f.Watch(t.Context(), holdfast.WatchRequest{})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		f.background.Go(func() { time.Sleep(gracePeriod) })
		f.Stop()
		for e, err := range events {
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
				t.Errorf("got %v, %v, want CodeUnavailable", e, err)
			}
		}
		if f.Wait(); time.Since(began) != gracePeriod {
			t.Errorf("Wait took %v, want %v", time.Since(began), gracePeriod)
		}
	})
}

// noLog is a log whose methods always fail.
type noLog struct{ err error }

func (l noLog) Propose(context.Context, table.Command) (Result, error) { return Result{}, l.err }

func (l noLog) Verify(context.Context) error { return l.err }

// Every call returns the error of the log as it is. A call whose ctx has ended, or whose request is invalid, does not reach
// the log.
func TestCallsReturnTheCauseOfTheirFailure(t *testing.T) {
	noLeader := holdfast.Unavailable(nil, "no leader")
	errLeft := errors.New("the client is gone")
	s := NewService(New(0), noLog{noLeader}, gracePeriod)
	gone, leave := context.WithCancelCause(t.Context())
	leave(errLeft)
	for call, do := range map[string]func(ctx context.Context, name string) error{
		"Lock": func(ctx context.Context, name string) error {
			_, err := s.Lock(ctx, holdfast.LockRequest{UID: name, Keys: holdfast.Keys(name)})
			return err
		},
		"Unlock": func(ctx context.Context, name string) error {
			_, err := s.Unlock(ctx, holdfast.UnlockRequest{UID: name, Tokens: []holdfast.Token{{Key: name, Version: 1}}})
			return err
		},
		"Extend": func(ctx context.Context, name string) error {
			_, err := s.Extend(ctx, holdfast.ExtendRequest{UID: name})
			return err
		},
		"Force": func(ctx context.Context, name string) error {
			_, err := s.Force(ctx, holdfast.ForceRequest{Key: name})
			return err
		},
		"Check": func(ctx context.Context, name string) error {
			_, err := s.Check(ctx, []string{name})
			return err
		},
		"List": func(ctx context.Context, name string) error {
			_, err := s.List(ctx, holdfast.ListRequest{UID: name})
			return err
		},
		"Get": func(ctx context.Context, name string) error {
			_, err := s.Get(ctx, name)
			return err
		},
		"Watch": func(ctx context.Context, name string) error {
			_, err := s.Watch(ctx, holdfast.WatchRequest{UID: name})
			return err
		},
	} {
		if err := do(t.Context(), "a"); err != noLeader {
			t.Errorf("%s: got %v, want the error of the log", call, err)
		}
		if err := do(gone, "a"); err != errLeft {
			t.Errorf("%s after the end of its ctx: got %v, want the cause", call, err)
		}
		if err := do(t.Context(), "\x00"); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("%s of an invalid request: got %v, want CodeInvalid", call, err)
		}
	}
}
