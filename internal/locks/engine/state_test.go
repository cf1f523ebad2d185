package engine

import (
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// withQueue returns an engine in which "holder" holds x, and the owners 0, 1, 2… wait for it.
func withQueue(waiters int) *Engine {
	k := New(0)
	k.StartClock()
	k.Apply(&table.Command{Op: table.Lock, UID: "holder", Keys: holdfast.Keys("x"), Exp: time.Hour})
	for i := range waiters {
		k.Apply(&table.Command{Op: table.Lock, UID: fmt.Sprint(i), Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: true})
	}
	return k
}

// Locks are granted while a long state is read.
func TestLongStateIsOfOneMoment(t *testing.T) {
	const waiters = 3 * stateBatch
	for at := range 4 { // after which part
		k := withQueue(waiters)
		parts := 0
		lock := k.getLarge("x", math.MaxInt, func(read func()) {
			read()
			if parts++; parts == at+1 {
				for range stateBatch {
					k.Apply(&table.Command{Op: table.Force, Key: "x"})
				}
			}
		})
		if len(lock.Holders) != 1 || lock.Holders[0].UID != "holder" || len(lock.Waiters) != waiters {
			t.Fatalf("grants after part %d: the holders are %v, and there are %d waiters", at, lock.Holders, len(lock.Waiters))
		}
		for i, w := range lock.Waiters {
			if w.UID != fmt.Sprint(i) {
				t.Fatalf("grants after part %d: waiter %d is %s", at, i, w.UID)
			}
		}
	}
}

// BenchmarkGetOfQueue reads the state of a key with a long queue. longest-µs is the longest time for which the read
// keeps locks from being granted.
func BenchmarkGetOfQueue(b *testing.B) {
	for _, waiters := range []int{500, 5_000, 50_000} {
		b.Run(fmt.Sprint(waiters), func(b *testing.B) {
			k := withQueue(waiters)
			measureParts(b, func(withLock func(read func())) { k.getLarge("x", math.MaxInt, withLock) })
		})
	}
}

// BenchmarkGetLimited reads the first 50 waiters of a long queue.
func BenchmarkGetLimited(b *testing.B) {
	for _, waiters := range []int{500, 5_000, 50_000} {
		b.Run(fmt.Sprint(waiters), func(b *testing.B) {
			k := withQueue(waiters)
			for b.Loop() {
				k.get("x", 50)
			}
		})
	}
}

// measureParts reports the duration of the longest batch of a read. It takes the median over all
// reads, because any one may have been preempted. It collects garbage between reads, because
// starting a collection can pause a goroutine for several milliseconds.
func measureParts(b *testing.B, read func(withLock func(read func()))) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var longest []time.Duration
	for b.Loop() {
		b.StopTimer()
		runtime.GC()
		longest = append(longest, 0)
		b.StartTimer()
		read(func(read func()) {
			began := time.Now()
			read()
			longest[len(longest)-1] = max(longest[len(longest)-1], time.Since(began))
		})
	}
	slices.Sort(longest)
	b.ReportMetric(float64(longest[len(longest)/2].Microseconds()), "longest-µs")
}
