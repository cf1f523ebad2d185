package engine

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// The level stays low, so that a downgrade remains possible, until a request needs the correction
// of level 3. The leader then retries until every node knows that level.
func TestLevelIsRaisedWhenANestedRequestNeedsIt(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go f.engine.RunClock(ctx, f)
		f.engine.Apply(&table.Command{Op: table.RaiseLevel, Level: table.Level2})
		lock := func(uid string, within []string, keys ...string) {
			f.engine.ApplyReplicated(&table.Command{
				Op: table.Lock, UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Hour, Wait: true, Within: within,
			})
		}
		expect := func(when string, level table.Level, granted bool) {
			t.Helper()
			time.Sleep(2 * levelRetryInterval)
			synctest.Wait()
			gotLevel, gotGranted := f.engine.Level(), len(f.engine.get("p", 1).Holders) > 0
			if gotLevel != level || gotGranted != granted {
				t.Fatalf("%s: level %d, granted %v; want level %d, granted %v", when, gotLevel, gotGranted, level, granted)
			}
		}

		lock("outer", nil, "o")
		lock("m", nil, "m")
		lock("z", nil, "z")
		lock("y", nil, "o", "q")
		lock("v", nil, "m", "p")
		lock("inner", []string{"outer"}, "p", "q")
		expect("while the nested request has to wait", table.Level2, false)

		var upgraded atomic.Bool
		f.intercept(func(cmd *table.Command) error {
			if cmd.Op == table.RaiseLevel && !upgraded.Load() {
				return holdfast.Unavailable(nil, "a node runs an earlier release")
			}
			return nil
		})
		lock("m", nil, "z", "q")
		expect("while a node runs an earlier release", table.Level2, false)

		upgraded.Store(true)
		expect("after the upgrade", table.Level3, true)
	})
}
