package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/stats"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/servicetest"
)

// counted formats the counters and gauges as one line.
func counted(l stats.Locks) string {
	return fmt.Sprintf("grants %d extensions %d releases %d expiries %d forced %d deadlocks %d; holds %d waiters %d",
		l.Grants.Load(), l.Extensions.Load(), l.Releases.Load(), l.Expiries.Load(), l.Forced.Load(), l.Deadlocks.Load(), l.Holds, l.Waiters)
}

// The record of a job that is done expires as planned. An alert takes other expiries for owners that have died.
func TestEndOfTheRecordOfAJobIsNotAnExpiry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := memory.New()
		defer s.Close()
		for _, key := range []string{"report/done", "report"} {
			if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(key), Exp: time.Hour}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Hour)
		if got := s.Stats(); got.Expiries.Load() != 1 || got.Holds != 0 {
			t.Errorf("%d expiries, and %d holds are left; want 1 and 0", got.Expiries.Load(), got.Holds)
		}
	})
}

func TestCounts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := memory.New()
		defer s.Close()
		lock := func(uid string, wait time.Duration, keys ...string) (holdfast.Grant, error) {
			return s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Hour, Wait: wait})
		}
		counts := func(want string) {
			t.Helper()
			synctest.Wait()
			all := s.Stats()
			if got := counted(all); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
			count, err := s.Count(t.Context())
			if want := (holdfast.Count{Holds: all.Holds, Waiters: all.Waiters}); err != nil || count != want {
				t.Errorf("counted %v, %v; want %v", count, err, want)
			}
		}
		counts("grants 0 extensions 0 releases 0 expiries 0 forced 0 deadlocks 0; holds 0 waiters 0")

		grant, err := lock("a", 0, "x", "y") // one grant of two holds
		if err != nil {
			t.Fatal(err)
		}
		lock("b", 0, "x") // a rejected request does not count as a grant
		counts("grants 1 extensions 0 releases 0 expiries 0 forced 0 deadlocks 0; holds 2 waiters 0")
		lock("a", 0, "x") // held already
		s.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Hour})
		counts("grants 1 extensions 3 releases 0 expiries 0 forced 0 deadlocks 0; holds 2 waiters 0")

		// b is granted after ten seconds, c leaves after three.
		time.Sleep(20 * time.Second)
		go lock("b", time.Hour, "x")
		time.Sleep(time.Second)
		go lock("c", 3*time.Second, "y")
		time.Sleep(time.Second)
		counts("grants 1 extensions 3 releases 0 expiries 0 forced 0 deadlocks 0; holds 2 waiters 2")
		whileWaiting := s.Stats()
		if got := whileWaiting.OldestWaiter; got != 2*time.Second {
			t.Errorf("the oldest request has waited for %v, want 2s", got)
		}
		time.Sleep(8 * time.Second)
		s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: grant.Tokens[:1]})
		counts("grants 2 extensions 3 releases 1 expiries 0 forced 0 deadlocks 0; holds 2 waiters 0")
		if got := s.Stats().OldestWaiter; got != 0 {
			t.Errorf("without requests the oldest has waited for %v", got)
		}

		go lock("a", time.Hour, "x")
		synctest.Wait()
		if _, err := lock("b", time.Hour, "y"); holdfast.ErrorCode(err) != holdfast.CodeDeadlock {
			t.Errorf("got %v", err)
		}
		counts("grants 2 extensions 3 releases 1 expiries 0 forced 0 deadlocks 1; holds 2 waiters 1")
		s.Force(t.Context(), holdfast.ForceRequest{Key: "x"})
		counts("grants 3 extensions 3 releases 1 expiries 0 forced 1 deadlocks 1; holds 2 waiters 0")
		time.Sleep(2 * time.Hour)
		counts("grants 3 extensions 3 releases 1 expiries 2 forced 1 deadlocks 1; holds 0 waiters 0")

		got := s.Stats()
		for name, d := range map[string]struct {
			stats.Distribution
			count uint64
			sum   time.Duration
		}{
			"waited": {got.Waited.Read(), 2, 10 * time.Second}, // b, and a until the forced release
			"left":   {got.Abandoned.Read(), 1, 3 * time.Second},
			// x of a and of b; then x and y of a, to their end
			"held": {got.Held.Read(), 4, 30*time.Second + 0 + time.Hour + time.Hour},
		} {
			if sum := time.Duration(d.Sum).Round(time.Second); d.Count() != d.count || sum != d.sum {
				t.Errorf("%s: %d, %v; want %d, %v", name, d.Count(), sum, d.count, d.sum)
			}
		}
		servicetest.CheckAllStatsReported(t, whileWaiting, got)
	})
}

// A follower and a node that replays its log count nothing: the leader counts each event, when it happens.
func TestOnlyLeaderCounts(t *testing.T) {
	k := engine.New(1)
	lock := &table.Command{Op: table.Lock, UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour}
	k.ApplyReplicated(lock)
	if got := counted(k.Stats()); got != "grants 0 extensions 0 releases 0 expiries 0 forced 0 deadlocks 0; holds 1 waiters 0" {
		t.Errorf("got %s", got)
	}
	k.StartClock()
	k.ApplyReplicated(&table.Command{Op: table.RaiseVersion, Floor: 1000}) // takes versions, but grants nothing
	k.ApplyReplicated(lock)
	k.ApplyReplicated(&table.Command{Op: table.Lock, UID: "a", Keys: holdfast.Keys("y"), Exp: time.Hour})
	if got := counted(k.Stats()); got != "grants 1 extensions 1 releases 0 expiries 0 forced 0 deadlocks 0; holds 2 waiters 0" {
		t.Errorf("got %s", got)
	}
}

// The oldest waiter is that of this process, even if requests have waited longer elsewhere.
func TestOldestWaiterIsOfThisProcess(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		k := engine.New(0)
		ask := func(uid string) *table.Command {
			return &table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true}
		}
		k.ApplyReplicated(ask("a"))
		k.ApplyReplicated(ask("b"))
		time.Sleep(time.Second)
		k.Apply(ask("c"))
		time.Sleep(time.Second)
		k.Apply(ask("d"))
		time.Sleep(time.Second)
		if got := k.Stats().OldestWaiter; got != 2*time.Second {
			t.Errorf("the oldest waiter has waited for %v, want 2s", got)
		}
	})
}
