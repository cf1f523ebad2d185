package rpc

import (
	"context"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/internal/platform/timing"
)

// closedLimit is for how long errands go on after Close, while no server answers.
const closedLimit = time.Minute

// backgroundRunner is the transport of a server in a test, which ends only when nothing runs in the background any more.
type backgroundRunner interface{ RunInBackground(errands func()) }

// passingOn is the transport of a server that passes on requests of its clients. They may have asked again through another server, so
// the client of such a server has no errands. It only tells the transport that it does not know the outcome of a call.
type forwarder interface{ OutcomeUnknown(ctx context.Context) }

// Forwards reports whether the client belongs to a server that forwards the requests of its own clients.
func (c *Caller) Forwards() bool { return c.forwarder != nil }

// LeftToServer reports whether the client belongs to such a server, which decides what follows on a call with ctx.
func (c *Caller) LeftToServer(ctx context.Context) bool {
	if c.forwarder != nil {
		c.forwarder.OutcomeUnknown(ctx)
	}
	return c.forwarder != nil
}

// Finish runs an errand, which is what a call has left to do when its caller does not wait for it any more. If ctx has ended, it
// runs for a moment at once, and then in the background.
func (c *Caller) CleanUp(ctx context.Context, run func(ctx context.Context) (done bool)) {
	if c.LeftToServer(ctx) {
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

// Later leaves an errand to the one goroutine that runs them in the background, one after the other. It repeats each until that
// is done. They all need a server that answers, so none is late because of another one.
func (c *Caller) Background(run func(ctx context.Context) (done bool)) {
	since := clock.Now()
	expired := func() bool {
		age := since.Elapsed()
		return age > holdfast.MaxExp || c.closed.Load() && age > closedLimit
	}
	start := c.tasks.Add(func() {
		for !expired() && !runOnce(run) {
			timing.Sleep(context.Background(), MaxBackoff)
		}
	})
	if t, ok := c.transport.(backgroundRunner); ok && start {
		t.RunInBackground(c.tasks.Run)
	} else if start {
		go c.tasks.Run()
	}
}

func runOnce(task func(ctx context.Context) (done bool)) (done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), DefaultTimeout)
	defer cancel()
	return task(ctx)
}
