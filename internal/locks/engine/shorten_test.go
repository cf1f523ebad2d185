package engine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/servicetest"
)

// countingLog counts the commands of each kind.
type countingLog struct {
	Log
	engine *Engine
	ops    map[table.Op]int
}

func (l countingLog) Propose(_ context.Context, cmd table.Command) (Result, error) {
	if l.engine.OnlyExtends(&cmd) {
		if r, done := l.engine.ExtendLocally(&cmd); done {
			return r, nil
		}
	}
	l.ops[cmd.Op]++
	return l.engine.Apply(&cmd), nil
}

// Programs extend their locks every few seconds, and compute the time from a clock.
func TestOnlyNoticeablyShorterTimeIsLogged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := countingLog{engine: New(0), ops: map[table.Op]int{}}
		s := NewService(l.engine, l, 0)
		l.engine.StartClock()
		synctest.Wait()
		grant, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			exp    time.Duration
			logged int // commands in the log until then
		}{
			{30 * time.Second, 1},
			{30 * time.Second, 1},
			{30*time.Second - 3*time.Millisecond, 1},
			{30*time.Second + time.Microsecond, 2},
			{20 * time.Second, 3},
			{30 * time.Second, 4},
			{time.Nanosecond, 5},
		} {
			u := storeapi.Update{UID: "a", Token: grant.Tokens[0], Exp: step.exp}
			if done, err := servicetest.Update(t.Context(), s, []storeapi.Update{u}); err != nil || !done {
				t.Fatalf("%v: %v, %v", step.exp, done, err)
			}
			if left, _ := l.engine.timeLeft("x", "a"); left > step.exp+time.Millisecond || left < step.exp-time.Millisecond {
				t.Errorf("%v are left, not %v", left, step.exp)
			}
			if got := l.ops[table.Transact]; got != step.logged {
				t.Errorf("after %v, the log has %d changes, not %d", step.exp, got, step.logged)
			}
		}
		s.Stop()
		s.Wait()
	})
}
