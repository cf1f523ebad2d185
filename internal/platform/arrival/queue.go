package arrival

import (
	"container/heap"
	"time"
)

// entry is an element of one of the Tracker's queues. In Tracker.blockers it stands for a socket or
// a Pin with unhandled input. In Tracker.waiters it stands for a waiting request.
type entry struct {
	ticket   uint64
	position int // 1-based index in the queue; zero if the entry is not queued

	source *source // nil for pins and waiters

	done  chan struct{} // for a waiter: closed when the wait is over
	since time.Duration // for a waiter: the value of Tracker.spent when the wait started
}

// queue is a heap of entries with the lowest ticket first.
type queue []*entry

// set gives e a new ticket, which is its sort key, and adds e to the queue if necessary. If ticket
// is zero, set removes e from the queue instead.
func (q *queue) set(e *entry, ticket uint64) {
	queued := e.position > 0
	if queued && e.ticket == ticket {
		return
	}
	if queued {
		heap.Remove(q, e.position-1)
	}
	if ticket != 0 {
		e.ticket = ticket
		heap.Push(q, e)
	}
}

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].ticket < q[j].ticket }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].position, q[j].position = i+1, j+1
}

func (q *queue) Push(x any) {
	e := x.(*entry)
	*q = append(*q, e)
	e.position = len(*q)
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	e.position = 0
	return e
}
