package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"holdfast"
	"holdfast/client/internal/rpc"
)

const (
	// unlockGrace is how long an unlock continues after its context is canceled. The process may be
	// about to exit, which would leave the keys locked.
	unlockGrace = 5 * time.Second

	// deadlineGrace is how long an unlock continues after its context's deadline, or after the
	// hold's TTL has run out.
	deadlineGrace = 100 * time.Millisecond
)

// Unlock releases the keys, and cancels the lock's context immediately. It does nothing if h is nil
// or an earlier Unlock succeeded.
//
// Unlock is safe to defer with a context that may be done by then: it keeps trying for up to 5 s
// after a cancellation, and for 0.1 s after a deadline. It also stops waiting once the lock's TTL
// has run out. If no server has responded, the client keeps retrying in the background.
func (h *Held) Unlock(ctx context.Context) error {
	if h == nil {
		return nil
	}
	detachedCtx, cancel := h.client.unlockContext(ctx, min(h.untilExpiry(), h.client.longestUnlock()))
	defer cancel()
	if deadline := h.unlockBy.Load(); deadline != nil {
		detachedCtx, cancel = context.WithTimeoutCause(detachedCtx, max(time.Until(*deadline), deadlineGrace), errNoResponse)
		defer cancel()
	}
	return h.unlock(ctx, detachedCtx)
}

// noLimit tells unlockContext not to set a time limit of its own.
const noLimit = time.Duration(math.MaxInt64)

// longestUnlock returns how long an unlock may block while no server responds.
func (c *Client) longestUnlock() time.Duration {
	if c.patience < 0 {
		return rpc.DefaultTimeout
	}
	return c.patience
}

// unlockContext returns the context for an unlock, which must get a chance to finish even if ctx is
// done. The returned context ends at the earliest of these times:
//   - when the duration in the limit argument has passed;
//   - unlockGrace after ctx is canceled;
//   - deadlineGrace after the deadline of ctx.
//
// During an outage, it may end sooner; see unlockTime.
func (c *Client) unlockContext(ctx context.Context, limit time.Duration) (detachedCtx context.Context, cancel context.CancelFunc) {
	cause := errNoResponse
	until := func(d time.Duration) {
		if d < limit {
			limit, cause = d, nil
		}
	}
	if ctx.Err() == context.DeadlineExceeded {
		until(deadlineGrace)
	} else if ctx.Err() != nil {
		until(unlockGrace)
	} else if deadline, ok := ctx.Deadline(); ok {
		until(time.Until(deadline) + deadlineGrace)
	}
	detachedCtx = context.WithoutCancel(ctx)
	if limit == noLimit {
		detachedCtx, cancel = context.WithCancel(detachedCtx)
	} else {
		detachedCtx, cancel = context.WithTimeoutCause(detachedCtx, c.unlockTime(limit), cause)
	}
	if ctx.Err() != nil {
		return detachedCtx, cancel
	}
	// The closures below must use a copy of the cancel function. The cancel variable is a named
	// result, so the return statement overwrites it with the last closure. If that closure used the
	// variable, it would call itself.
	end := cancel
	stop := context.AfterFunc(ctx, func() {
		if ctx.Err() == context.Canceled {
			time.AfterFunc(unlockGrace, end)
		}
	})
	return detachedCtx, func() { stop(); end() }
}

// withContextCause adds detail to the error of an unlock that failed because ctx was done. The
// unlock ran with a detached context (see unlockContext), so its error says nothing about ctx. The
// result also wraps ctx.Err() and the cause of ctx. Other errors are returned unchanged.
func withContextCause(ctx context.Context, err error) error {
	if ctx.Err() == nil || !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) {
		return err
	}
	if cause := context.Cause(ctx); !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	if !errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

// unlockTime returns how long an unlock may block. It starts with the given limit, and subtracts
// the time for which the servers have already been unreachable. The result is always positive, so
// that each unlock is still sent.
//
// The subtraction helps a program that shuts down during an outage and unlocks its holds one after
// another. Without it, the program would wait for the full limit once per hold, instead of once in
// total.
func (c *Client) unlockTime(limit time.Duration) time.Duration {
	first, last := c.outageAges()
	if last < deadlineGrace && first > 0 {
		return max(limit-first, deadlineGrace/20)
	}
	return max(limit-first, deadlineGrace)
}

// unlockLater retries an unlock in the background until a server responds.
func (c *Client) unlockLater(req holdfast.UnlockRequest) {
	if c.unanswered.add(req) {
		c.caller.Background(func(ctx context.Context) (done bool) {
			return c.finishUnlocks(ctx, req.UID, 0, func(t holdfast.Token) bool { return slices.Contains(req.Tokens, t) }) == nil
		})
	}
}

// unlock implements Unlock. ctx is the caller's context. The request runs with detachedCtx, which
// comes from unlockContext and outlives ctx.
func (h *Held) unlock(ctx, detachedCtx context.Context) error {
	h.stop(ErrUnlocked) // waits for the renewing goroutine, which must not outlive Unlock
	sent, err := h.sendUnlock(detachedCtx)
	err = withContextCause(ctx, err)
	if sent && h.client.observer != nil {
		h.reportUnlock(detachedCtx, err)
	}
	return err
}

// sendUnlock releases the hold's keys on the server, except those that an enclosing hold of the
// same owner still needs. If the hold's [AtLeast] period is not over, it schedules the release for
// the end of that period instead. The sent result is false if an earlier call already succeeded.
func (h *Held) sendUnlock(ctx context.Context) (sent bool, err error) {
	h.unlocking.Lock()
	defer h.unlocking.Unlock()
	if h.unlocked {
		return false, nil
	}
	tokens := h.ownTokens()
	if h.retained != nil {
		tokens = h.client.owners.remaining(h.retained)
	}
	if len(tokens) == 0 {
		h.unlocked = true
		return true, nil
	}
	inFlight := h.client.beginUnlock(h.uid, tokens)
	defer h.client.endUnlock(inFlight)
	for _, other := range h.client.owners.unlocking(h.uid, tokens) {
		if other != h {
			h.retainFor(other.retention())
			other.endAs(ErrUnlocked)
			other.mu.Lock()
			other.report(Released, nil)
			other.reported = false
			other.mu.Unlock()
		}
	}
	if h.retention() > 0 {
		err := h.retain(ctx, tokens)
		h.unlocked = err == nil
		return true, err
	}
	var returned []holdfast.Token
	keys, firstAttempt, err := h.client.unlock(ctx, holdfast.UnlockRequest{UID: h.uid, Tokens: tokens, Returned: &returned}, false)
	if err == nil && firstAttempt && !h.unlockSent && len(keys)+len(returned) < len(tokens) {
		for _, token := range returned {
			keys = append(keys, token.Key)
		}
		h.checkReleased(keys)
	}
	h.unlockSent, h.unlocked = true, err == nil
	return true, err
}

// ownTokens returns the tokens that unlocking h should release.
//
// If h is nested inside another hold of the same owner, the two may share keys. Those keys must
// stay locked for the outer hold, so their tokens are left out. The outer hold also takes over what
// is left of h's AtLeast period.
func (h *Held) ownTokens() []holdfast.Token {
	tokens := h.tokens
	for outer := outerHold(h.outer); outer != nil; outer = outerHold(outer.outer) {
		if outer.uid == h.uid && outer.client == h.client && outer.Err() == nil {
			own := slices.DeleteFunc(slices.Clone(tokens), func(t holdfast.Token) bool { return slices.Contains(outer.tokens, t) })
			if len(own) < len(tokens) {
				outer.retainFor(h.retention())
			}
			tokens = own
		}
	}
	return tokens
}

// checkReleased detects a forced release during Unlock. It is called when a server reports that
// some of the hold's keys were no longer held. The heldKeys argument lists the keys that were still
// held.
//
// The missing keys have either expired or been released by force. If the hold still has time left,
// they cannot have expired, and checkReleased sets the hold's error to ErrEnded.
func (h *Held) checkReleased(heldKeys []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != ErrUnlocked || h.usable() <= 0 {
		return
	}
	held := slices.DeleteFunc(slices.Clone(h.tokens), func(t holdfast.Token) bool { return !slices.Contains(heldKeys, t.Key) })
	h.err = endedError(h.tokens, held)
}
