package rpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"holdfast"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/platform/timing"
	"holdfast/internal/wire"
)

const (
	// DefaultTimeout covers a restart of the server and the election of a leader.
	DefaultTimeout = 15 * time.Second

	// The pause between two rounds over all servers begins with minBackoff and doubles up to MaxBackoff.
	minBackoff = 25 * time.Millisecond
	MaxBackoff = 2 * time.Second

	// minHalved is the shortest time that an unlock divides between attempts.
	minHalved = time.Second

	// maxSilence is longer than an attempt takes at a silent server that was not asked to wait: the stream, and then the call.
	maxSilence = 3 * responseTimeout
)

// Do sends the call until a server answers, and returns the body of the answer. It begins with the server that answered last,
// goes to the next one when a server cannot serve, and pauses after each round. A refusal is an answer, except for
// CodeUnavailable, for CodeLimit when the server is busy or the call releases holds, and when another server may not refuse the
// client.
func (c *Caller) Do(ctx context.Context, call *Call) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, ContextError(ctx)
	}
	if c.invalid != nil {
		return nil, c.invalid
	}
	if c.options.TraceParent != nil {
		if parent := c.options.TraceParent(ctx); wire.TraceID(parent) != "" {
			call.traceParent = parent[:wire.TraceParentLength] // what may follow needs escapes
		}
	}
	r := retries{timeout: cmp.Or(call.Timeout, c.options.Timeout), urgent: call.isRenewal()}
	for {
		began := monotonic.Now()
		if call.Lock.Wait > 0 && call.waitUntil.IsZero() {
			call.waitUntil = began.Add(call.Lock.Wait)
		}
		server, body, failed := c.tryEvicting(ctx, call, r.timeout)
		if failed == nil {
			return body, nil
		}
		if ctx.Err() != nil {
			call.Abandoned = r.outcomeUnknown || failed.OutcomeUnknown
			return nil, ContextError(ctx)
		}
		call.LastError = failed.Error
		if call.Lock.Wait > 0 && failed.retry && c.hitProxyTimeout(ctx, server, failed, time.Since(began), r.timeout) {
			r.failures, r.outcomeUnknown = 0, true // a server served the call until now, and may have done what was asked
			continue
		}
		if failed.retry && !failed.atFileLimit() {
			c.servers.markFailed(server)
		}
		r.add(failed, began)
		last, roundOver := r.next(failed, call.NoRetry, int(c.servers.count.Load()), c.served.Load())
		if last != nil {
			return nil, r.finalError(last)
		}
		if !roundOver {
			continue
		}
		pause, timedOut := r.backOff()
		if timedOut {
			return nil, r.finalError(r.bestFailure())
		}
		if !timing.Sleep(ctx, pause) {
			call.Abandoned = r.outcomeUnknown
			// The server's error is text only: errors.Is finds that of ctx.
			return nil, fmt.Errorf("%w: %v", ContextError(ctx), r.bestFailure().Error)
		}
		r.busy, r.mostInformative = r.stillBusy(), nil
	}
}

// try sends the call once, to the server that is to be asked now.
func (c *Caller) try(ctx context.Context, call *Call, timeout time.Duration) (server *endpoint, body []byte, failed *failure) {
	server, failed = c.servers.choose(ctx)
	if failed != nil && !(failed.Busy && (call.isRenewal() || call.isUnlock())) { // a busy server still answers these
		failed.allServers = true
		return server, nil, failed
	}
	attempt, cancel := attemptContext(ctx, call, timeout)
	defer cancel()
	body, failed = c.attempt(attempt, server, call)
	switch {
	case failed == nil || !failed.retry:
		if !c.served.Load() {
			c.served.Store(true)
		}
		if c.InOutage.Load() {
			c.InOutage.Store(false)
		}
	case ctx.Err() == context.DeadlineExceeded && !call.isLock(): // a lock request whose caller stops waiting says nothing about the server
		c.servers.markFailed(server)
	}
	if failed != nil && call.isUnlock() && failed.Code == holdfast.CodeLimit {
		failed.retry = true
	}
	return server, body, failed
}

// Ended returns why ctx has ended. If the program gave a cause, errors.Is finds both.
func ContextError(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ctx.Err()) {
		return cause
	}
	return fmt.Errorf("%w: %w", ctx.Err(), cause)
}

// retries decides how long a call is retried.
type retries struct {
	timeout         time.Duration
	urgent          bool      // a hold may be lost: ask a busy server again sooner than it says
	began           time.Time // of the first failure since a server served the call
	failures        int
	backoff         time.Duration // the last one
	retryAfter      time.Duration // the shortest that a server asked for in this round; zero if none did
	outcomeUnknown  bool          // an attempt may have done what was asked
	permanentStreak int           // the number of failures since the last one that was not hopeless
	mostInformative *failure      // of this round
	busy            *failure      // the refusal of a busy server in an earlier round; nil if none is still busy
}

// errHalfTime is why an attempt to unlock ends early: the rest of the time is for another connection or server.
var errHalfTime = errors.New("half of the time is over")

// attemptContext returns the ctx for an attempt. When a program ends, an unlock has no more time than a silent server may take to
// answer. An attempt gets half of that, since the key stays locked if the process ends before another one.
func attemptContext(ctx context.Context, call *Call, timeout time.Duration) (context.Context, context.CancelFunc) {
	if deadline, limited := ctx.Deadline(); limited && call.isUnlock() && timeout > 0 {
		if left := time.Until(deadline); left > minHalved && left <= responseTimeout {
			return context.WithTimeoutCause(ctx, left/2, errHalfTime)
		}
	}
	return ctx, func() {}
}

func (r *retries) add(failed *failure, began time.Time) {
	// An attempt that took this long waited in a queue: the call was served until now.
	if r.failures == 0 || time.Since(began) > max(r.timeout, maxSilence) {
		r.began, r.backoff = monotonic.Now(), 0
	}
	r.failures++
	if r.permanentStreak++; !failed.permanent {
		r.permanentStreak = 0
	}
	r.outcomeUnknown = r.outcomeUnknown || failed.OutcomeUnknown
	if r.mostInformative == nil || failed.rank() >= r.mostInformative.rank() {
		r.mostInformative = failed
	}
	if failed.RetryAfter > 0 && !(r.urgent && failed.Busy) && (r.retryAfter == 0 || failed.RetryAfter < r.retryAfter) {
		r.retryAfter = failed.RetryAfter
	}
}

// next decides what follows on a failed attempt that add has recorded. It returns the failure with which the call ends, or nil and
// whether all servers were asked in this round; count is their number. If one has served this client before, an operator may correct
// their settings, so a failure that seems lasting does not end the call.
func (r *retries) next(failed *failure, once bool, count int, served bool) (last *failure, roundOver bool) {
	switch {
	case !failed.retry || once && failed.OutcomeUnknown:
		return failed, true
	case !failed.allServers && r.failures%count != 0:
		return nil, false
	case r.mostInformative.accessDenied, !served && (r.permanentStreak >= count || failed.allServers && failed.permanent):
		return r.bestFailure(), true
	}
	return nil, true
}

// informative ranks failures by what they say of the whole service. A server that answers knows, for example, which nodes of its
// cluster are away; one that refuses the client may be the only one that does, and one that does not answer is only away itself. A
// busy server can serve: a caller that works without its lock if no server can serve must not do so then.
func (f *failure) rank() int {
	switch {
	case f.Busy:
		return 5
	case f.accessDenied:
		return 3
	case f.Cause == nil:
		return 4
	case f.permanent:
		return 2
	case !f.unreachable():
		return 1
	}
	return 0
}

// away reports whether the server refuses connections, as when it does not run.
func (f *failure) unreachable() bool {
	op, ok := errors.AsType[*net.OpError](f.Cause)
	return ok && op.Op == "dial" && !op.Timeout() && !f.atFileLimit()
}

// stillBusy returns the refusal of a busy server in this round, or in an earlier one if the servers have said nothing since: one
// with too many connections cannot answer all of them. Otherwise it returns nil.
func (r *retries) stillBusy() *failure {
	switch {
	case r.mostInformative.Busy:
		return r.mostInformative
	case r.mostInformative.rank() == 1:
		return r.busy
	}
	return nil
}

// verdict returns the failure that says why the call has failed.
func (r *retries) bestFailure() *failure { return cmp.Or(r.stillBusy(), r.mostInformative) }

// backOff returns the pause before the next round. Its jitter keeps clients that lost the same server, or that it had no room
// for, from coming back together. timedOut reports that the next round would begin after the timeout.
func (r *retries) backOff() (_ time.Duration, timedOut bool) {
	r.backoff = NextBackoff(r.backoff)
	pause := max(r.backoff/2, r.retryAfter)
	jitter := max(r.backoff, r.retryAfter)
	if r.stillBusy() == nil {
		jitter /= 2
	}
	pause += rand.N(jitter)
	r.retryAfter = 0
	return pause, time.Since(r.began)+pause > r.timeout
}

// NextBackoff returns the backoff that follows on one, or the first one for zero.
func NextBackoff(backoff time.Duration) time.Duration {
	return min(max(minBackoff, 2*backoff), MaxBackoff)
}

// finalError returns the error of the whole call. Refusals for which a server does
// not look at the lock table leave open what an earlier attempt did.
func (r *retries) finalError(last *failure) error {
	switch last.Code {
	case holdfast.CodeUnavailable, holdfast.CodeLimit, holdfast.CodeUnauthenticated, holdfast.CodeForbidden:
		last.OutcomeUnknown = r.outcomeUnknown
	}
	return last.Error
}
