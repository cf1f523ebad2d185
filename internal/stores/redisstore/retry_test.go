package redisstore

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/locks/feed"
	"holdfast/internal/test/bubble"
)

// any reports whether a task is queued or running.
func (q *retryQueue) any() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.tasks) > 0
}

var errNoReply = errors.New("no reply")

// retryRecorder is a store without Redis that records the attempts of its background tasks.
type retryRecorder struct {
	*Store
	attempts []string // each is "NAME at TIME"
}

// newRetryRecorder must be called in a bubble.
func newRetryRecorder() *retryRecorder {
	return &retryRecorder{Store: &Store{start: time.Now(), after: time.After, closing: make(chan struct{}), feed: feed.New()}}
}

// add queues a task that fails the given number of times and then succeeds.
func (r *retryRecorder) add(name string, failures int) {
	r.retryInBackground(func() error {
		r.attempts = append(r.attempts, fmt.Sprint(name, " at ", time.Since(r.start)))
		if failures > 0 {
			failures--
			return errNoReply
		}
		return nil
	})
}

// want waits for all tasks, as Close does, and checks their attempts.
func (r *retryRecorder) want(t *testing.T, attempts ...string) {
	t.Helper()
	r.tasks.Wait()
	if !slices.Equal(r.attempts, attempts) {
		t.Errorf("attempts: got %q, want %q", r.attempts, attempts)
	}
	if r.retries.any() {
		t.Error("the worker has exited, but the queue is not empty")
	}
}

func TestFailingTaskDoesNotDelayOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		r.add("a", 2)
		r.add("b", 0)
		time.Sleep(100 * time.Millisecond)
		r.add("c", 1)
		r.want(t, "a at 250ms", "b at 250ms", "c at 350ms", "a at 500ms", "c at 600ms", "a at 750ms")
	})
}

func TestRetryWorkerRestartsForNextTask(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		r.add("a", 0)
		r.want(t, "a at 250ms")
		r.add("b", 0)
		r.want(t, "a at 250ms", "b at 500ms")
	})
}

// A task that queues another, as revokeLost does, must neither deadlock nor start a second worker.
func TestRetryTasksRunSerially(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		r.retryInBackground(func() error {
			r.add("nested", 0)
			time.Sleep(time.Second)
			return nil
		})
		r.want(t, "nested at 1.25s")
	})
}

func TestTaskIsDroppedAfterMaxRetryAge(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		r.add("a", 1_000_000)
		r.tasks.Wait()
		if got, want := r.attempts[len(r.attempts)-1], fmt.Sprint("a at ", maxRetryAge); got != want {
			t.Errorf("last attempt: got %q, want %q", got, want)
		}
	})
}

func TestFullRetryQueueDropsNewTasksAndUsesOneGoroutine(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		before := runtime.NumGoroutine()
		for i := range maxRetryTasks + 5 {
			r.add(fmt.Sprint(i), 0)
		}
		// The count includes the goroutines of other tests, so the bound is loose.
		if started := runtime.NumGoroutine() - before; started > maxRetryTasks/2 {
			t.Errorf("got %d new goroutines, want 1", started)
		}
		r.tasks.Wait()
		if len(r.attempts) != maxRetryTasks {
			t.Fatalf("got %d attempts, want %d", len(r.attempts), maxRetryTasks)
		}
		if got, want := r.attempts[maxRetryTasks-1], fmt.Sprint(maxRetryTasks-1, " at 250ms"); got != want {
			t.Errorf("last attempt: got %q, want %q", got, want)
		}
	})
}

func TestStopRunsTasksUntilFirstFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		r.add("a", 0)
		r.add("b", 0)
		r.add("c", 1)
		r.add("d", 0)
		synctest.Wait()
		r.Stop()
		r.want(t, "a at 0s", "b at 0s", "c at 0s")
	})
}

func TestStoppedStoreAcceptsNoTasks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRetryRecorder()
		r.retryInBackground(func() error {
			r.Stop()
			r.add("while the worker runs", 0)
			return nil
		})
		r.want(t)
		r.add("after the worker has exited", 0)
		r.want(t)
	})
}
