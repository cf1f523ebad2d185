package bench

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/stores/memory"
	"holdfast/internal/stores/raftstore"
	"holdfast/internal/stores/redisstore"
	"holdfast/internal/test/redistest"
)

// BenchmarkLargeRelease measures the time from one unlock until 1,000 waiters have their grants, with
// and without weights, on each store.
func BenchmarkLargeRelease(b *testing.B) {
	type store interface {
		holdfast.Service
		Close() error
	}
	for _, kind := range []struct {
		name string
		open func(b *testing.B) (store, error)
	}{
		{"memory", func(*testing.B) (store, error) { return memory.New(), nil }},
		{"disk", func(b *testing.B) (store, error) {
			return raftstore.Open(b.Context(), raftstore.Options{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler)})
		}},
		{"redis", func(b *testing.B) (store, error) {
			return redisstore.New(b.Context(), redisstore.Options{URL: redistest.Start(b).URL(), Timeout: time.Minute})
		}},
	} {
		for _, weight := range []int32{1, 2} {
			b.Run(fmt.Sprintf("%s/weight=%d", kind.name, weight), func(b *testing.B) {
				s, err := kind.open(b)
				if err != nil {
					b.Fatal(err)
				}
				defer s.Close()
				for b.Loop() {
					releaseToWaiters(b, s, 1000, weight)
				}
			})
		}
	}
}

// releaseToWaiters queues requests that together take all permits of a key, and times the unlock that
// grants them.
func releaseToWaiters(b *testing.B, s holdfast.Service, waiters int, weight int32) {
	b.StopTimer()
	defer b.StartTimer()
	ctx := b.Context()
	held, err := s.Lock(ctx, holdfast.LockRequest{UID: "writer", Keys: holdfast.Keys("k"), Exp: time.Hour})
	if err != nil {
		b.Fatal(err)
	}
	keys := []holdfast.Ask{{Key: "k", Mode: holdfast.Shared, Weight: weight, Limit: waiters * int(weight)}}
	var granted sync.WaitGroup
	for i := range waiters {
		granted.Go(func() {
			if _, err := s.Lock(ctx, holdfast.LockRequest{UID: fmt.Sprint("u", i), Keys: keys, Exp: time.Hour, Wait: time.Hour}); err != nil {
				b.Error(err)
			}
		})
	}
	for queued := 0; queued < waiters; time.Sleep(50 * time.Millisecond) {
		lock, err := s.Get(ctx, "k")
		if err != nil || b.Failed() {
			b.Fatal("not all requests were queued: ", err)
		}
		queued = len(lock.Waiters)
	}

	b.StartTimer()
	if _, err := s.Unlock(ctx, holdfast.UnlockRequest{UID: "writer", Tokens: held.Tokens}); err != nil {
		b.Fatal(err)
	}
	granted.Wait()
	b.StopTimer()

	if _, err := s.Force(ctx, holdfast.ForceRequest{Key: "k"}); err != nil {
		b.Fatal(err)
	}
}
