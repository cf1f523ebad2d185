package client

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/platform/timing"
)

// Lead campaigns, runs work while the candidate leads, and campaigns again, also after the servers were unreachable. The ctx that
// work is given ends when the leadership does; the next campaign begins when work has returned. When work returns earlier, the
// candidate resigns. The version of the token grows from leader to leader.
//
// work should block until its ctx ends. If it returns immediately, for example after starting a
// goroutine, all candidates run it again and again, and Lead logs a warning with [slog.Default].
//
// Lead returns the cause of ctx when ctx ends. It returns the error of work if work fails
// while the candidate leads, and errors that another campaign would not change, such as
// CodeForbidden, or a certificate that the client does not trust. An Election can run one Lead at a time.
func (e *Election) Lead(ctx context.Context, work func(ctx context.Context, token holdfast.Token) error) error {
	work = e.warnIfBrief(work)
	var backoff time.Duration
	for {
		began := clock.Now()
		req := e.client.newHoldRequest(holdfast.Keys(e.key), e.options)
		req.supervised = true
		held, err := e.campaign(ctx, req)
		if err == nil {
			err = e.lead(ctx, held, work)
			if err != nil && ctx.Err() == nil {
				return markWorkError(err)
			}
		}
		if ctx.Err() != nil {
			return rpc.ContextError(ctx)
		}
		if !mayCampaignAgain(err) || e.last() == nil && rpc.IsPermanent(err) {
			return err
		}
		if backoff = rpc.NextBackoff(backoff); began.Elapsed() > rpc.MaxBackoff {
			backoff = rpc.NextBackoff(0)
		}
		if !timing.Sleep(ctx, backoff/2+rand.N(backoff/2)) {
			return rpc.ContextError(ctx)
		}
	}
}

// Lead warns when its work has returned within briefWork in briefTerms consecutive terms.
const (
	briefWork  = 100 * time.Millisecond
	briefTerms = 3
)

// warnIfBrief wraps the work of Lead, and logs one warning if it keeps returning immediately.
func (e *Election) warnIfBrief(work func(context.Context, holdfast.Token) error) func(context.Context, holdfast.Token) error {
	terms, warned := 0, false
	return func(ctx context.Context, token holdfast.Token) error {
		began := clock.Now()
		err := work(ctx, token)
		if err != nil || began.Elapsed() >= briefWork {
			terms = 0
			return err
		}
		terms++
		if terms == briefTerms && !warned {
			warned = true
			slog.WarnContext(ctx, "the work of Lead returns immediately, so every candidate runs it again and again; "+
				"it should block until its context ends", "key", e.key)
		}
		return nil
	}
}

// lead runs work, and resigns. After the end of the leadership an error of work is expected, and not returned.
func (e *Election) lead(ctx context.Context, held *Held, work func(context.Context, holdfast.Token) error) error {
	defer held.Unlock(ctx) // if it fails, the next campaign tries again, or the hold expires
	err := work(held.Context(), held.Token(e.key))
	if held.Context().Err() != nil {
		return nil
	}
	return err
}

// mayCampaignAgain reports whether another campaign may succeed.
func mayCampaignAgain(err error) bool {
	switch holdfast.ErrorCode(err) {
	case holdfast.CodeUnavailable, holdfast.CodeLimit, holdfast.CodeLocked:
		return true
	}
	return err == nil || errors.Is(err, ErrLost)
}
