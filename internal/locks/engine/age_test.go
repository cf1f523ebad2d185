package engine

import (
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// The lease clock restarts with each term, even if no other process was leader in between. The ages
// of holds and waiters keep counting.
func TestAgesSurviveNewLeaseClock(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		time.Sleep(time.Minute)
		f.engine.StartClock()
		time.Sleep(time.Second)
		f.lockInBackground(t.Context(), time.Hour) // b reconnects
		f.engine.Apply(&table.Command{Op: table.Lock, UID: "c", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
		time.Sleep(time.Second)
		lock := f.engine.get("x", 10)
		if a := lock.Holders[0]; a.Held != 2*time.Second || a.Age != time.Minute+2*time.Second {
			t.Errorf("held for %v, age %v", a.Held, a.Age)
		}
		if b := lock.Waiters[0]; b.Waited != time.Second || b.Age != time.Minute+2*time.Second {
			t.Errorf("b has waited for %v, age %v", b.Waited, b.Age)
		}
		if c := lock.Waiters[1]; c.Waited != time.Second || c.Age != 0 {
			t.Errorf("c has waited for %v, age %v, want no age: the first is exact", c.Waited, c.Age)
		}
		f.Stop()
		f.Wait()
	})
}

// Tables of some builds before 1.0 do not say when a hold was granted, or a request queued.
func TestUnknownTimesAreNotExact(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		earlier := table.New(0)
		for _, uid := range []string{"a", "b"} {
			earlier.Apply(&table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
		}
		f.engine.ReplaceTable(earlier)
		f.lockInBackground(t.Context(), time.Hour) // b reconnects
		time.Sleep(time.Second)
		if b := f.engine.get("x", 10).Waiters[0]; b.SinceRequest() != 0 {
			t.Errorf("b has waited for %v, age %v, want neither", b.Waited, b.Age)
		}
		h, err := f.History(t.Context(), holdfast.HistoryRequest{Key: "x"}, nil)
		if err != nil || len(h.Holds) != 1 || !h.Holds[0].TwoClocks {
			t.Errorf("the history has %+v, %v, want a hold with inexact times", h.Holds, err)
		}
		f.Stop()
		f.Wait()
	})
}
