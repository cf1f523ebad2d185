package rpc

import (
	"context"
	"slices"
	"time"

	"holdfast"
)

const (
	// maxResendInterval is how often a waiting HTTP request is resent by default. nginx and most
	// other proxies time out a request after 60 s, and nginx then marks the server as failed.
	maxResendInterval = 30 * time.Second

	// minResendInterval is the lower limit of the resend interval. The client shortens the interval
	// when it finds that a proxy times out waiting requests early.
	minResendInterval = 5 * time.Second

	// minProxyTimeout is the shortest time for which a proxy or a server is assumed to let a
	// request wait. If a request fails sooner, the client does not attribute the failure to such a
	// time limit.
	minProxyTimeout = time.Second

	// When a waiting request is resent, the old and the new request are both open for a while. The
	// server thus receives the new request before the old one is dropped. This overlap lasts for
	// the resend interval divided by overlapDivisor.
	overlapDivisor = 5
)

// resendInterval returns how often a waiting call must produce traffic to avoid a proxy's timeout.
func (e *endpoint) resendInterval() time.Duration {
	if cutOff := time.Duration(e.proxyTimeout.Load()); cutOff > 0 {
		return min(max(cutOff/2, minResendInterval), maxResendInterval)
	}
	return maxResendInterval
}

// hitProxyTimeout reports whether an attempt failed because a proxy timed it out. It assumes so if
// the attempt ended without a response from the server, although the server still responds to a
// ping.
//
// The waited argument is how long the attempt lasted. hitProxyTimeout records it as the proxy's
// timeout, so that later requests are resent before they reach that timeout.
func (c *Caller) hitProxyTimeout(ctx context.Context, e *endpoint, failed *failure, waited, timeout time.Duration) bool {
	rejected := failed.Cause == nil // the server itself responded, for example after losing its leader
	if rejected || !failed.OutcomeUnknown || failed.timedOut() || failed.atFileLimit() || timeout < 0 {
		return false
	}
	if c.ServerCount() > 1 {
		// If the address has gone silent, the queue position would expire before the ping times out.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, waiterPatience)
		defer cancel()
	}
	if waited < minProxyTimeout || !e.sharedPing(ctx).alive {
		return false
	}
	e.proxyTimeout.Store(int64(waited))
	return true
}

// waitingRequest is one of the HTTP requests of a waitingCall.
type waitingRequest struct {
	began  time.Time
	drop   context.CancelCauseFunc // closes its connection
	conn   requestConn
	body   []byte
	failed *failure
}

// waitingCall is a lock call that waits in a queue over plain HTTP. A proxy would time out a single
// long request, so the call is sent as a series of shorter requests.
//
// The call keeps its place in the queue, because the server gives a new request the position of a
// waiting request with the same owner and keys. The two requests must overlap: the new request is
// sent shortly before the old one is dropped. If there were a gap, a key that became free during
// the gap would go to the next owner.
type waitingCall struct {
	Call
	caller   *Caller
	endpoint *endpoint
	ended    chan *waitingRequest
	returned chan struct{}
	open     []*waitingRequest // requests that have neither finished nor been dropped, oldest first
}

// send starts another HTTP request for the call, and reports whether it did. It sends nothing if
// the call has only minWait or less left to wait.
func (w *waitingCall) send(ctx context.Context, minWait time.Duration) bool {
	body, wait := w.appendBody(nil, time.Now())
	if wait <= minWait {
		return false
	}
	attempt, drop := context.WithCancelCause(ctx)
	r := &waitingRequest{began: time.Now(), drop: drop}
	w.open = append(w.open, r)
	go func() {
		r.body, r.failed = w.caller.exchange(attempt, drop, w.endpoint, &w.Call, body, responseTimeout+wait, &r.conn)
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
		r.drop(nil)
	}
	w.open = w.open[newest:]
}

// sendAgain continues the wait if the server ended it early, and reports whether it sent a new
// request.
//
// A server that runs with --max-wait rejects the request r with CodeLocked once that limit is
// reached, even if the call has time left. The server briefly reserves the queue position, so a new
// request can take it over.
func (w *waitingCall) sendAgain(ctx context.Context, r *waitingRequest) bool {
	return r.failed.Code == holdfast.CodeLocked && time.Since(r.began) >= minProxyTimeout && ctx.Err() == nil && w.send(ctx, minProxyTimeout)
}

// requestWaiting performs one attempt of a waiting lock call without a stream; see waitingCall.
func (c *Caller) requestWaiting(ctx context.Context, e *endpoint, call *Call) ([]byte, *failure) {
	w := &waitingCall{Call: *call, caller: c, endpoint: e, ended: make(chan *waitingRequest), returned: make(chan struct{})}
	defer close(w.returned)
	all, end := context.WithCancelCause(ctx)
	defer end(nil)
	// Allow this request to be evicted if the process runs out of file descriptors. A server that
	// forwards requests does not need that, because it limits its connections itself.
	if !c.forwards {
		remove := httpWaiters.add(end)
		defer remove()
	}
	if context.Cause(all) == errEvicted {
		failed := noResponse(e.url, errEvicted)
		failed.OutcomeUnknown = false // the call was not sent
		return nil, failed
	}
	silent := make(chan struct{}, 2) // receives a value when the server stalls or is down
	// Most calls end before the first ping is due, so a timer starts the goroutine only then.
	firstPing := time.AfterFunc(pingEvery, func() { e.awaitStall(all, silent) })
	defer firstPing.Stop()
	if c.ServerCount() > 1 {
		firstCheck := time.AfterFunc(waiterCheckEvery, func() {
			if e.waiterCheck.await(all, func() bool { return all.Err() == nil }) {
				silent <- struct{}{}
			}
		})
		defer firstCheck.Stop()
	}
	interval := e.resendInterval()
	overlap := interval / overlapDivisor
	w.send(all, -1)
	timer := time.NewTimer(interval)
	defer timer.Stop()
	// outcomeUnknown is set once a request has been resent. The server may grant the old request
	// just as the client drops it, and the client would never see that response.
	outcomeUnknown := false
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
				// Ignore r's failure, because another request still holds the queue position.
				// Either a newer request has replaced r, or r was the replacement and was rejected,
				// for example by a busy server.
			case w.sendAgain(all, r):
				timer.Reset(interval)
			default:
				unanswered := r.failed.Cause != nil || ctx.Err() != nil
				r.failed.OutcomeUnknown = r.failed.OutcomeUnknown || outcomeUnknown && unanswered
				return nil, r.failed
			}
		case <-silent:
			for _, r := range w.open {
				r.conn.resetOnClose()
			}
			return nil, noResponse(e.url, errSilent)
		case <-timer.C:
			if len(w.open) > 1 { // the new request was not rejected during the overlap, so it is queued
				w.dropOlder()
				timer.Reset(interval - overlap)
			} else if w.send(all, overlap) {
				outcomeUnknown = true
				timer.Reset(overlap)
			}
		}
	}
}
