package lease

import (
	"container/heap"
	"math/rand/v2"
	"runtime"
	"testing"
)

func TestQueueOfSeveralPartsStaysInOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var q queue
	var all []*lease
	for _, most := range []int{5 * chunkSize, 2, 3 * chunkSize, 0} {
		for len(all) != most {
			if len(all) < most {
				l := &lease{nextCheck: random.Int64N(1000)}
				all = append(all, l)
				heap.Push(&q, l)
			} else {
				i := random.IntN(len(all))
				if got := heap.Remove(&q, all[i].index); got != all[i] {
					t.Fatal("another lease was removed")
				}
				all[i] = all[len(all)-1]
				all = all[:len(all)-1]
			}
			if len(all) > 0 {
				l := all[random.IntN(len(all))]
				l.nextCheck = random.Int64N(1000)
				heap.Fix(&q, l.index)
			}
		}
		if q.Len() != most {
			t.Fatalf("%d leases, not %d", q.Len(), most)
		}
		for i := range most {
			if i > 0 && q.Less(i, (i-1)/2) {
				t.Fatalf("lease %d of %d is before its parent", i, most)
			}
		}
	}
}

// Copying the queue would delay all requests.
func TestQueueIsNeverCopied(t *testing.T) {
	const holds, some = 200_000, 100
	var q queue
	leases := make([]lease, holds)
	allocated := func() uint64 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.TotalAlloc
	}
	most, before := uint64(0), allocated()
	after := func(i int) {
		if i%some == 0 {
			now := allocated()
			most, before = max(most, now-before), now
		}
	}
	for i := range leases {
		heap.Push(&q, &leases[i])
		after(i)
	}
	for i := range leases {
		heap.Pop(&q)
		after(i)
	}
	if most > 8*holds/10 {
		t.Errorf("%d changes took %d bytes of new memory", some, most)
	}
}
