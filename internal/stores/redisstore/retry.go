package redisstore

import (
	"sync"
	"time"
)

// When Redis does not reply, the server returns an error to the client and cleans up in the
// background: it revokes grants and retries unlocks. Neither operation ends a hold that its owner
// has since requested again.

const (
	// maxRetryAge is how long a task is retried. A task that revokes a grant after a lost reply
	// needs the copy of that reply in Redis. Redis therefore keeps these copies for the same time;
	// see tick.lua.
	maxRetryAge = 10 * time.Minute

	// retryInterval is the delay before each attempt of a task, including the first.
	retryInterval = 250 * time.Millisecond

	// maxRetryTasks limits the number of unfinished tasks. At the limit, new tasks are dropped and
	// old ones are kept. In an outage, usually only the earliest scripts reach Redis, so the oldest
	// tasks are the most likely to have something to clean up.
	maxRetryTasks = 10_000
)

// retryQueue holds the tasks that have not succeeded yet. One worker goroutine runs them serially,
// and exists only while the queue is not empty.
type retryQueue struct {
	mu sync.Mutex

	// tasks is sorted by due time, because every task is appended with the same delay. The task that
	// is running stays at the front until it has returned.
	tasks []retryTask
}

type retryTask struct {
	run     func() error
	due     time.Time // when to make the next attempt
	expires time.Time // the task is not retried if it fails at or after this time
}

// retryInBackground calls the given function in the background until it returns nil or maxRetryAge
// has passed. The function must return an error if Redis did not reply. The task is dropped if the
// queue is full or the store has stopped.
func (s *Store) retryInBackground(run func() error) {
	q := &s.retries
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.tasks) >= maxRetryTasks || s.stopping() {
		return
	}
	if len(q.tasks) == 0 {
		if !s.addTask() {
			return
		}
		go s.runRetries()
	}
	now := time.Now()
	q.tasks = append(q.tasks, retryTask{run: run, due: now.Add(retryInterval), expires: now.Add(maxRetryAge)})
}

// runRetries is the worker of s.retries. It returns when the queue is empty.
//
// Once the store has stopped, each task gets one last attempt without delay. If one of these
// attempts fails, runRetries discards the remaining tasks. They would fail too, and Close would
// have to wait for each of them to time out.
func (s *Store) runRetries() {
	defer s.tasks.Done()
	for more := true; more; {
		task := s.retries.front()
		if delay := time.Until(task.due); delay > 0 {
			select {
			case <-s.after(delay):
			case <-s.closing:
			}
		}
		err := task.run()
		if err != nil && s.stopping() {
			s.retries.clear()
			return
		}
		more = s.retries.finishAttempt(err)
	}
}

// front returns the first task. The queue must not be empty.
func (q *retryQueue) front() retryTask {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tasks[0]
}

// finishAttempt removes the first task from the queue after an attempt to run it. The err argument
// is the result of the attempt. A task that failed and has not expired goes to the back of the
// queue, so that it cannot block the other tasks.
//
// finishAttempt reports whether any tasks remain. If none do, the worker goroutine must exit,
// because adding a task to an empty queue starts a new worker.
func (q *retryQueue) finishAttempt(err error) (more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	task := q.tasks[0]
	q.tasks[0] = retryTask{} // release the closure
	q.tasks = q.tasks[1:]
	if now := time.Now(); err != nil && now.Before(task.expires) {
		task.due = now.Add(retryInterval)
		q.tasks = append(q.tasks, task)
	}
	if len(q.tasks) == 0 {
		q.tasks = nil // release the array
	}
	return len(q.tasks) > 0
}

func (q *retryQueue) clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.tasks = nil
}
