package rpc

import "sync"

// Queue runs functions serially in the background. It needs a goroutine only while it is not empty.
// The zero value is an empty queue.
type Queue struct {
	mu      sync.Mutex
	waiting []func() // the first one is running
}

// Add appends f to the queue. If it returns true, the queue was empty, and the caller must start
// Run in a goroutine.
func (q *Queue) Add(f func()) (start bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, f)
	return len(q.waiting) == 1
}

// Run calls the queued functions in order, and returns when the queue is empty.
func (q *Queue) Run() {
	for more := true; more; {
		q.mu.Lock()
		next := q.waiting[0]
		q.mu.Unlock()
		next()
		q.mu.Lock()
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		more = len(q.waiting) > 0
		q.mu.Unlock()
	}
}
