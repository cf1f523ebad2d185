package redisstore

import (
	"sync"
	"sync/atomic"
	"time"
)

// When Redis does not reply, the server returns an error to the client and cleans up in the
// background: it revokes grants and retries unlocks. Neither operation ends a hold that its owner
// has since requested again.

const (
	// maxRetryAge is how long a task is retried. tick.lua keeps saved replies for equally long.
	maxRetryAge   = 10 * time.Minute
	retryInterval = 250 * time.Millisecond
	// maxRetryTasks limits the unfinished tasks; further ones are dropped. In an outage, only the
	// earliest scripts are likely to have reached Redis.
	maxRetryTasks = 10_000
)

// retryQueue tracks the tasks that have not succeeded yet. Each has a goroutine, and they run
// serially.
type retryQueue struct {
	count atomic.Int64
	mu    sync.Mutex
	over  bool // a task has failed since the store was stopped, so the others would fail too
}

// retryInBackground calls run in the background until it returns nil. An error means that Redis did
// not reply. When the store stops, run gets one last attempt.
func (s *Store) retryInBackground(run func() error) {
	f := &s.retries
	if f.count.Load() >= maxRetryTasks || !s.addTask() {
		return
	}
	f.count.Add(1)
	go func() {
		defer s.tasks.Done()
		defer f.count.Add(-1)
		for began, done := time.Now(), false; !done && time.Since(began) < maxRetryAge; {
			select {
			case <-s.after(retryInterval):
			case <-s.closing:
			}
			f.mu.Lock()
			if !f.over {
				done = run() == nil
				f.over = !done && s.stopping()
			}
			done = done || f.over
			f.mu.Unlock()
		}
	}()
}
