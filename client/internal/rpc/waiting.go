package rpc

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast"
)

const (
	// maxRenewal is the time after which a waiting HTTP request is sent again. nginx and most other proxies cut off a request
	// that has no answer after 60 s, and nginx then takes the server for a broken one.
	maxResendInterval = 30 * time.Second

	// minRenewal is the shortest such time, behind a proxy that cuts off earlier.
	minResendInterval = 5 * time.Second

	// minCutOff is the shortest time for which a proxy or a server lets a request wait.
	minProxyTimeout = time.Second

	// overlaps is the part of the renewal interval for which both requests wait, so
	// that the server has received the new one before the old one ends.
	overlapDivisor = 5
)

// renewalInterval returns how often traffic must show a proxy that a waiting call is alive.
func (e *endpoint) resendInterval() time.Duration {
	if cutOff := time.Duration(e.proxyTimeout.Load()); cutOff > 0 {
		return min(max(cutOff/2, minResendInterval), maxResendInterval)
	}
	return maxResendInterval
}

// wasCutOff reports whether an attempt failed after it had waited for a while although
// the server can be reached: a proxy has a shorter timeout than the wait.
func (c *Caller) hitProxyTimeout(ctx context.Context, e *endpoint, failed *failure, waited, timeout time.Duration) bool {
	rejected := failed.Cause == nil // by the server itself, such as one that has lost its leader
	silent := errors.Is(failed.Cause, context.DeadlineExceeded) || errors.Is(failed.Cause, errSilent)
	if rejected || !failed.OutcomeUnknown || silent || failed.atFileLimit() || timeout < 0 {
		return false
	}
	if waited < minProxyTimeout || !e.sharedPing(ctx).alive {
		return false
	}
	e.proxyTimeout.Store(int64(waited))
	return true
}

// waitingRequest is one of the HTTP requests that wait for the same answer.
type waitingRequest struct {
	began  time.Time
	drop   context.CancelFunc // closes its connection
	body   []byte
	failed *failure
}

// waitingCall is a call that may wait, as HTTP requests that follow each other before a proxy cuts one off. A request of the same
// owner for the same keys shares the queue position of an earlier request that still waits. So each is sent a while before its
// predecessor is dropped: with a gap in between, a key that is released then would go to the next owner.
type waitingCall struct {
	Call
	caller   *Caller
	endpoint *endpoint
	ended    chan *waitingRequest
	returned chan struct{}
	open     []*waitingRequest // requests that have neither ended nor been dropped, oldest first
}

// send sends another request, unless no more than enough is left of the wait.
func (w *waitingCall) send(ctx context.Context, enough time.Duration) bool {
	body, wait := w.appendBody(nil, time.Now())
	if wait <= enough {
		return false
	}
	attempt, drop := context.WithCancel(ctx)
	r := &waitingRequest{began: time.Now(), drop: drop}
	w.open = append(w.open, r)
	go func() {
		defer drop()
		r.body, r.failed = w.caller.exchange(attempt, w.endpoint, &w.Call, body, responseTimeout+wait)
		select {
		case w.ended <- r:
		case <-w.returned:
		}
	}()
	return true
}

// dropOlder drops every open request except the newest.
func (w *waitingCall) dropOlder() {
	newest := len(w.open) - 1
	for _, r := range w.open[:newest] {
		r.drop()
	}
	w.open = w.open[newest:]
}

// sendAgain sends a request again that the server has refused after a while because others hold the keys. With --max-wait it does so
// before the wait is over, and reserves the queue position for a moment.
func (w *waitingCall) sendAgain(ctx context.Context, r *waitingRequest) bool {
	return r.failed.Code == holdfast.CodeLocked && time.Since(r.began) >= minProxyTimeout && ctx.Err() == nil && w.send(ctx, minProxyTimeout)
}

func (c *Caller) requestWaiting(ctx context.Context, e *endpoint, call *Call) ([]byte, *failure) {
	w := &waitingCall{Call: *call, caller: c, endpoint: e, ended: make(chan *waitingRequest), returned: make(chan struct{})}
	defer close(w.returned)
	all, end := context.WithCancelCause(ctx)
	defer end(nil)
	if c.forwarder == nil { // a server limits its connections itself
		remove := httpWaiters.add(end)
		defer remove()
	}
	if context.Cause(all) == errEvicted {
		failed := noResponse(e.url, errEvicted)
		failed.OutcomeUnknown = false // the call was not sent
		return nil, failed
	}
	silent := make(chan struct{}) // closed when the server stands still
	go e.awaitStall(all, silent)
	interval := e.resendInterval()
	overlap := interval / overlapDivisor
	w.send(all, -1)
	timer := time.NewTimer(interval)
	defer timer.Stop()
	outcomeUnknown := false // a request without an answer may have been granted
	for {
		select {
		case r := <-w.ended:
			if r.failed == nil {
				return r.body, nil
			}
			w.open = slices.DeleteFunc(w.open, func(other *waitingRequest) bool { return other == r })
			switch {
			case context.Cause(all) == errEvicted:
				return nil, noResponse(e.url, errEvicted)
			case len(w.open) > 0 && !r.failed.unreachable():
				// Another request keeps the queue position: the successor of r, or its predecessor
				// if r is a renewal that was rejected, for example by a busy server.
			case w.sendAgain(all, r):
				timer.Reset(interval)
			default:
				unanswered := r.failed.Cause != nil || ctx.Err() != nil
				r.failed.OutcomeUnknown = r.failed.OutcomeUnknown || outcomeUnknown && unanswered
				return nil, r.failed
			}
		case <-silent:
			return nil, noResponse(e.url, errSilent)
		case <-timer.C:
			if len(w.open) > 1 { // the renewal was not rejected during the overlap, so it is in the queue
				w.dropOlder()
				timer.Reset(interval - overlap)
			} else if w.send(all, overlap) {
				outcomeUnknown = true
				timer.Reset(overlap)
			}
		}
	}
}
