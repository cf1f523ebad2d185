package latch

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/needs"
)

func TestGuardsAreAcquiredInArrivalOrder(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var all Manager
		a, b, c := NameOf("one", "a"), NameOf("one", "b"), NameOf("two", "a")
		var mu sync.Mutex
		began := ""
		start := func(name string, g *Guard) {
			go func() {
				if err := g.Acquire(t.Context(), time.Hour); err != nil {
					t.Error(err)
				}
				mu.Lock()
				defer mu.Unlock()
				began += name
			}()
			synctest.Wait()
		}
		now := time.Now()
		first := all.Enqueue(now, a, b, a)
		second := all.Enqueue(now, b)
		third := all.Enqueue(now, a)
		other := all.Enqueue(now, c)
		start("3", third)
		start("2", second)
		start("o", other)
		start("1", first)
		if began != "o1" {
			t.Fatalf("began: %s", began)
		}
		first.Release()
		synctest.Wait()
		if len(began) != 4 || !strings.Contains(began, "2") || !strings.Contains(began, "3") {
			t.Fatalf("began: %s", began)
		}
		for _, g := range []*Guard{first, second, third, other} {
			g.Release()
		}
		if all.AnyInUse() || all.InUse(a, b, c) || len(all.queues) > 0 {
			t.Error("turns are left")
		}
	})
}

// A request that must be retried lets an earlier one go first.
func TestEarlierRequestPassesRequeuedOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var all Manager
		began := time.Now()
		later := all.Enqueue(began.Add(time.Second), 1)
		if err := later.Acquire(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
		earlier := all.Enqueue(began, 1)
		later.Requeue()
		if err := later.Acquire(t.Context(), time.Second); err != ErrTimeout {
			t.Errorf("the later request has not waited: %v", err)
		}
		if err := earlier.Acquire(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
		earlier.Release()
		if err := later.Acquire(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
		later.Release()
		later.Release()
		if all.AnyInUse() {
			t.Error("turns are left")
		}
	})
}

// Every guard is acquired, and no two guards with a common name are held at once.
func TestGuardsExcludeEachOther(t *testing.T) {
	seed := needs.Seed(t)
	bubble.Test(t, func(t *testing.T) {
		var all Manager
		var busy [8]int
		var mu sync.Mutex
		var running sync.WaitGroup
		start := time.Now()
		for i := range uint64(200) {
			running.Go(func() {
				rng := rand.New(rand.NewPCG(seed, i))
				for range 20 {
					names := make([]Name, 1+rng.IntN(3))
					for n := range names {
						names[n] = Name(rng.IntN(len(busy)))
					}
					g := all.Enqueue(start.Add(time.Duration(rng.IntN(3))), names...)
					for again := true; again; again = rng.IntN(4) == 0 {
						if again {
							g.Requeue()
						}
						if g.Acquire(t.Context(), time.Duration(rng.IntN(20))*time.Millisecond) != nil {
							continue
						}
						change := func(by int) {
							mu.Lock()
							defer mu.Unlock()
							for _, name := range g.names {
								if busy[name] += by; busy[name] > 1 {
									t.Errorf("two turns have the name %d", name)
								}
							}
						}
						change(1)
						time.Sleep(time.Duration(rng.IntN(3)) * time.Millisecond)
						change(-1)
					}
					g.Release()
				}
			})
		}
		running.Wait()
		if all.AnyInUse() || len(all.queues) > 0 {
			t.Error("turns are left")
		}
	})
}
