package rpc

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"holdfast/internal/platform/timing"
)

// The retry timeout limits one continuous outage. A retried lock request that is waiting cannot tell
// whether the outage is over: it may be in a queue, or on a node that is waiting for a leader. The
// client therefore asks the server whether it is ready.

// readyEvery is how long a retried request waits before the first readiness check, and between
// checks. A server that is ready but cannot write rejects requests sooner than that.
const readyEvery = time.Second

// watchRecovery checks the current server's readiness during an attempt. The returned function stops
// the checks, and reports whether one has succeeded.
func (c *Caller) watchRecovery(ctx context.Context) (stop func() (recovered bool)) {
	ctx, cancel := context.WithTimeout(ctx, maxSilence)
	var ready atomic.Bool
	go func() {
		for !ready.Load() && timing.Sleep(ctx, readyEvery) {
			if e, failed := c.servers.choose(ctx); failed == nil {
				ready.Store(e.isReady(ctx))
			}
		}
	}()
	return func() bool {
		cancel()
		return ready.Load()
	}
}

// mayHaveQueued reports whether the request may have been in a queue before it failed.
func (f *failure) mayHaveQueued() bool { return !f.Busy && (f.Cause == nil || f.OutcomeUnknown) }

// endedWait reports whether an attempt that lasted for waited was cut off in a queue, which shows
// that the client's configuration works.
func (f *failure) endedWait(waited time.Duration) bool {
	return f.OutcomeUnknown && !f.permanent && !f.timedOut() && waited >= minProxyTimeout
}

// readiness is the result of an endpoint's last readiness check.
type readiness struct {
	turn    chan struct{} // semaphore that guards the other fields
	checked time.Time
	ready   bool
}

// isReady reports whether the server is ready. Concurrent callers share one request, and its result
// is cached for readyEvery.
func (e *endpoint) isReady(ctx context.Context) bool {
	r := &e.readiness
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return false
	}
	if time.Since(r.checked) >= readyEvery {
		_, failed := e.caller.request(ctx, e, &Call{Method: http.MethodGet, Path: "readyz", ResponseField: "status"})
		r.checked, r.ready = time.Now(), failed == nil
	}
	return r.ready
}
