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
	// After a cancellation, an unlock is tried for unlockGrace: the process may be about to end, and the keys would stay locked.
	unlockGrace = 5 * time.Second

	// After a deadline, and when the hold must have expired, it is tried for lastChance.
	deadlineGrace = 100 * time.Millisecond
)

// Unlock releases the keys. The hold ends on this side at once. Unlock does nothing if it has succeeded before, or if h is nil.
//
// It can be deferred: when ctx was cancelled, before the call or during it, it goes on for up to 5 s, and after a deadline for
// 0.1 s. It gives up when the hold must have expired. Then the client goes on in the background, while the process lives.
func (h *Held) Unlock(ctx context.Context) error {
	if h == nil {
		return nil
	}
	late, cancel := h.client.unlockContext(ctx, min(h.untilExpiry(), h.client.longestUnlock()))
	defer cancel()
	return h.unlock(ctx, late)
}

// noLimit is the limit of an unlock that has none.
const noLimit = time.Duration(math.MaxInt64)

// longestUnlock returns how long an unlock may take while no server answers.
func (c *Client) longestUnlock() time.Duration {
	if c.patience < 0 {
		return rpc.DefaultTimeout
	}
	return c.patience
}

// unlockContext returns the ctx for an unlock that may take until limit, and goes on for a moment after the end of ctx.
func (c *Client) unlockContext(ctx context.Context, limit time.Duration) (late context.Context, cancel context.CancelFunc) {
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
	if late = context.WithoutCancel(ctx); limit == noLimit {
		late, cancel = context.WithCancel(late)
	} else {
		late, cancel = context.WithTimeoutCause(late, c.unlockTime(limit), cause)
	}
	if ctx.Err() != nil {
		return late, cancel
	}
	end := cancel // the result is another function
	stop := context.AfterFunc(ctx, func() {
		if ctx.Err() == context.Canceled {
			time.AfterFunc(unlockGrace, end)
		}
	})
	return late, func() { stop(); end() }
}

// whyEnded returns the error of an unlock that went on after the end of ctx. errors.Is also finds why ctx has ended.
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

// unlockTime returns how long an unlock may take that has this long. A program that ends while no server answers unlocks all its
// holds in a row, and that may take no longer than one of them. So the time since the first one without an answer counts, until a
// server answers any call. Each is still sent.
func (c *Client) unlockTime(limit time.Duration) time.Duration {
	first, last := c.outageAges()
	if last < deadlineGrace && first > 0 {
		return max(limit-first, deadlineGrace/20)
	}
	return max(limit-first, deadlineGrace)
}

// unlockLater repeats an unlock in the background that got no answer.
func (c *Client) unlockLater(req holdfast.UnlockRequest) {
	if c.unanswered.add(req) {
		c.caller.Background(func(ctx context.Context) (done bool) {
			return c.finishUnlocks(ctx, req.UID, 0, func(t holdfast.Token) bool { return slices.Contains(req.Tokens, t) }) == nil
		})
	}
}

// unlock is Unlock, but ends with late.
func (h *Held) unlock(ctx, late context.Context) error {
	h.stop(ErrUnlocked) // no goroutine of the hold outlives Unlock
	sent, err := h.sendUnlock(late)
	err = withContextCause(ctx, err)
	if sent && h.client.observer != nil {
		h.reportUnlock(late, err)
	}
	return err
}

// sendUnlock unlocks the keys, unless that is done or an outer hold needs them.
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
	keys, first, err := h.client.unlock(ctx, holdfast.UnlockRequest{UID: h.uid, Tokens: tokens, Returned: &returned}, false)
	if err == nil && first && !h.unlockSent && len(keys)+len(returned) < len(tokens) {
		for _, token := range returned {
			keys = append(keys, token.Key)
		}
		h.checkReleased(keys)
	}
	h.unlockSent, h.unlocked = true, err == nil
	return true, err
}

// notOfOuter returns the tokens that no hold has within whose context h was asked for. That
// one still needs them: it has the same owner. It also keeps them for the rest of h.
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

// checkReleased is called when this owner has released only these keys, with this request or with the same one that a proxy has
// repeated. If the others cannot have expired, they had been released by force.
func (h *Held) checkReleased(keys []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != ErrUnlocked || h.usable() <= 0 {
		return
	}
	held := slices.DeleteFunc(slices.Clone(h.tokens), func(t holdfast.Token) bool { return !slices.Contains(keys, t.Key) })
	h.err = endedError(h.tokens, held)
}
