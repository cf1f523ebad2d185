package redisstore

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/redistest"
)

// bareDelete deletes a key if it still has the given value. It is the cheapest possible unlock, and
// serves as the baseline.
var bareDelete = rueidis.NewLuaScript(`if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`)

// BenchmarkPairs measures lock and unlock, by owners with a key each, through the store and, for comparison, as the bare minimum
// over the same Redis and client library: SET NX PX, and a script that compares and deletes. limited is the store with limits on
// holds, which are never reached.
func BenchmarkPairs(b *testing.B) {
	server := redistest.Start(b)
	stores := map[string]*Store{"store": openOver(b, server.URL())}
	limited, err := New(b.Context(), Options{URL: server.URL(), Limits: table.Limits{Holds: 1000, HoldsOfUID: 1000}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { limited.Close() })
	stores["limited"] = limited
	ctx := context.Background()
	bare, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{server.Addr()}, DisableCache: true, ForceSingleClient: true})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(bare.Close)
	pair := func(key string) error {
		if err := bare.Do(ctx, bare.B().Set().Key(key).Value("1").Nx().Px(10*time.Second).Build()).Error(); err != nil {
			return err
		}
		return bareDelete.Exec(ctx, bare, []string{key}, []string{"1"}).Error()
	}
	for _, goroutines := range []int{1, 64, 256} {
		b.Run(fmt.Sprint("bare/", goroutines), func(b *testing.B) {
			inParallel(b, server, goroutines, pair)
		})
		for _, name := range []string{"store", "limited"} {
			store := stores[name]
			b.Run(fmt.Sprint(name, "/", goroutines), func(b *testing.B) {
				inParallel(b, server, goroutines, func(key string) error {
					grant, err := store.Lock(ctx, holdfast.LockRequest{UID: key, Keys: holdfast.Keys(key), Exp: 10 * time.Second})
					if err != nil {
						return err
					}
					_, err = store.Unlock(ctx, holdfast.UnlockRequest{UID: key, Tokens: grant.Tokens})
					return err
				})
			})
		}
	}
}

// inParallel calls do a total of b.N times from several goroutines, each with its own key. It also
// reports the CPU time of Redis.
func inParallel(b *testing.B, server *redistest.Server, goroutines int, do func(key string) error) {
	before := processorTime(b, server)
	var left atomic.Int64
	left.Store(int64(b.N))
	done := make(chan error, goroutines)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range goroutines {
		go func() {
			key := "bench-" + strconv.Itoa(i)
			for left.Add(-1) >= 0 {
				if err := do(key); err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
	}
	for range goroutines {
		if err := <-done; err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "pairs/s")
	b.ReportMetric(float64((processorTime(b, server)-before).Nanoseconds())/float64(b.N), "redis-cpu-ns")
}

// processorTime returns the CPU time that the main thread of Redis has used.
func processorTime(b *testing.B, server *redistest.Server) (used time.Duration) {
	for line := range strings.Lines(server.Do("INFO", "cpu")) {
		name, seconds, _ := strings.Cut(strings.TrimSpace(line), ":")
		if name == "used_cpu_user_main_thread" || name == "used_cpu_sys_main_thread" {
			time, err := time.ParseDuration(seconds + "s")
			if err != nil {
				b.Fatal(err)
			}
			used += time
		}
	}
	return used
}

// BenchmarkOneStep measures the scripts whose work cannot be divided: those that end or grant the holds of 1,000
// readers of a key, and the search for a cycle of 1,000 owners.
func BenchmarkOneStep(b *testing.B) {
	const readers = 1000
	s := bare(b, redistest.Start(b), "here")
	force := func() {
		if _, err := s.run(b.Context(), s.scripts.force, "k", "", "0", "", "", "0"); err != nil {
			b.Fatal(err)
		}
	}
	run := func(b *testing.B, grant bool) {
		for range b.N {
			b.StopTimer()
			put(b, s, "writer", statusGranted, holdfast.Ask{Key: "k"})
			for i := range readers {
				put(b, s, fmt.Sprint("reader", i), statusWaiting, holdfast.Ask{Key: "k", Mode: holdfast.Shared})
			}
			if !grant {
				force()
			}
			b.StartTimer()
			force()
			if grant {
				b.StopTimer()
				force()
			}
		}
	}
	b.Run("grant", func(b *testing.B) { run(b, true) })
	b.Run("force", func(b *testing.B) { run(b, false) })
	b.Run("deadlock", func(b *testing.B) {
		const owners = 1000
		name := func(i int) string { return fmt.Sprint("cycle", i) }
		for i := range owners {
			put(b, s, name(i), statusGranted, holdfast.Ask{Key: name(i)})
			if i > 0 {
				put(b, s, name(i), statusWaiting, holdfast.Ask{Key: name(i - 1)})
			}
		}
		for b.Loop() {
			put(b, s, name(0), "deadlock", holdfast.Ask{Key: name(owners - 1)})
		}
	})
}
