package rpc

import (
	"context"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/internal/platform/timing"
)

// closedLimit limits the retries of a background task after the Caller has been closed. The task is
// dropped once this much time has passed since it was queued.
const closedLimit = time.Minute

// backgroundRunner is implemented by test transports that need to wait for the Caller's background
// tasks.
type backgroundRunner interface{ RunInBackground(tasks func()) }

// Forwards reports whether this Caller belongs to a server that uses it to forward client requests
// to another server. It is true if the transport is a wire.ForwardingTransport. Such a Caller does
// not clean up after abandoned calls.
func (c *Caller) Forwards() bool { return c.forwards }

// CleanUp runs a task that cleans up after an abandoned call. The task returns false if it must be
// retried.
//
// Normally CleanUp just queues the task with Background. If ctx is done, however, the process may
// exit before a background task can run. CleanUp then first runs the task synchronously for a short
// grace period, and queues it only if that attempt fails.
func (c *Caller) CleanUp(ctx context.Context, run func(ctx context.Context) (done bool)) {
	if c.forwards {
		return
	}
	if ctx.Err() != nil {
		soon, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.grace(ctx))
		defer cancel()
		if run(soon) {
			return
		}
	}
	c.Background(run)
}

// Background queues a task, and retries it until it returns true or expires. One goroutine runs all
// tasks in order, so a failing task delays the tasks behind it. This delay is harmless: a task
// fails when no server is reachable, and the tasks behind it would fail too.
func (c *Caller) Background(run func(ctx context.Context) (done bool)) {
	since := clock.Now()
	start := c.tasks.Add(func() { c.retryTask(run, since) })
	if t, ok := c.transport.(backgroundRunner); ok && start {
		t.RunInBackground(c.tasks.Run)
	} else if start {
		go c.tasks.Run()
	}
}

// retryTask calls the task function until it returns true or the task is too old to retry. The
// since argument is when the task was queued.
func (c *Caller) retryTask(task func(ctx context.Context) (done bool), since clock.Instant) {
	expired := func() bool {
		age := since.Elapsed()
		return age > holdfast.MaxExp || c.closed.Load() && age > closedLimit
	}
	for !expired() && !runOnce(task) {
		timing.Sleep(context.Background(), MaxBackoff)
	}
}

func runOnce(task func(ctx context.Context) (done bool)) (done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), DefaultTimeout)
	defer cancel()
	return task(ctx)
}
