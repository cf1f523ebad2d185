package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// enqueue makes a number of owners wait for a key.
func enqueue(k *Engine, key string, waiters int) {
	for i := range waiters {
		k.Apply(&table.Command{Op: table.Lock, UID: fmt.Sprint(key, i), Keys: holdfast.Keys(key), Exp: time.Hour, Wait: true})
	}
}

func TestListReadsLongQueuesInParts(t *testing.T) {
	queues := map[string]int{"a": 1, "b": 600, "c": 600, "d": 3 * stateBatch, "e": 0, "f": stateBatch, "g": 2}
	k := New(0)
	k.StartClock()
	var keys []string
	for key, waiters := range queues {
		keys = append(keys, key)
		k.Apply(&table.Command{Op: table.Lock, UID: "holder", Keys: holdfast.Keys(key), Exp: time.Hour})
		enqueue(k, key, waiters)
	}
	slices.Sort(keys)
	for limit := 1; limit <= len(keys)+1; limit++ {
		var listed []string
		req := holdfast.ListRequest{Limit: limit}
		for more := true; more; more = req.After != "" {
			parts := 0
			page := k.listInBatches(req, func(read func()) { parts++; read() })
			copied := len(page.Locks)
			for _, lock := range page.Locks {
				listed = append(listed, lock.Key)
				copied += len(lock.Waiters)
				if len(lock.Holders) != 1 || len(lock.Waiters) != queues[lock.Key] {
					t.Errorf("limit %d: %s has %d holders and %d waiters", limit, lock.Key, len(lock.Holders), len(lock.Waiters))
				}
			}
			if parts*stateBatch < copied {
				t.Errorf("limit %d: %d holders and waiters in %d parts", limit, copied, parts)
			}
			if req.After = page.Next; page.Next != "" && len(page.Locks) != limit {
				t.Errorf("a page of %d, of %d asked, has a next", len(page.Locks), limit)
			}
		}
		if !slices.Equal(listed, keys) {
			t.Errorf("pages of %d: %v", limit, listed)
		}
	}
}

func TestPageIsFullWhenLocksEndMeanwhile(t *testing.T) {
	for at := range 8 { // after which part
		k := New(0)
		k.StartClock()
		for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
			k.Apply(&table.Command{Op: table.Lock, UID: "holder", Keys: holdfast.Keys(key), Exp: time.Hour})
		}
		enqueue(k, "a", stateBatch-1)
		enqueue(k, "b", 2*stateBatch)
		parts := 0
		page := k.listInBatches(holdfast.ListRequest{Limit: 3}, func(read func()) {
			read()
			if parts++; parts != at+1 {
				return
			}
			k.Apply(&table.Command{Op: table.Force, Key: "c"})
			for _, position := range k.table.Positions() {
				k.Apply(&table.Command{Op: table.Cancel, Position: position, AsOf: 1 << 60})
			}
			k.Apply(&table.Command{Op: table.Force, Key: "b"})
		})
		var keys []string
		for _, lock := range page.Locks {
			keys = append(keys, lock.Key)
		}
		if len(keys) != 3 || !slices.IsSorted(keys) || page.Next != keys[2] {
			t.Errorf("a change after part %d: the page has %v, and its next is %q", at, keys, page.Next)
		}
	}
}

// BenchmarkListOfQueue lists a key with a long queue. longest-µs is the longest time for which the read keeps
// locks from being granted.
func BenchmarkListOfQueue(b *testing.B) {
	for _, waiters := range []int{500, 5_000, 50_000} {
		b.Run(fmt.Sprint(waiters), func(b *testing.B) {
			k := withQueue(waiters)
			measureParts(b, func(withLock func(read func())) { k.listInBatches(holdfast.ListRequest{Limit: 1}, withLock) })
		})
	}
}
