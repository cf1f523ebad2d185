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

// leadLogInterval is the shortest time between two warnings about a failed campaign.
const leadLogInterval = time.Minute

// Lead campaigns in a loop and runs work whenever the candidate is elected. It keeps campaigning
// through server outages. The context passed to work is canceled when the leadership ends, and the
// next campaign starts once work has returned. If work returns first, the candidate resigns. The
// token's version is higher for each new leader.
//
// work should block until its context is done. If it returns immediately, for example after
// starting a goroutine, all candidates run it over and over, and Lead logs a warning with
// [slog.Default]. If work starts goroutines, it must pass them its context and wait for them to
// finish, because the next leader can start as soon as work returns.
//
// If a campaign fails because the servers are unreachable or overloaded for longer than [Patience],
// Lead logs a warning, at most once a minute.
//
// Lead returns the cause of ctx when ctx is done. It also returns if work fails while the candidate
// leads, or on an error that campaigning again cannot fix, such as CodeForbidden, or an untrusted
// certificate before the client has reached any server. Only one Lead may run on an Election at a
// time.
func (e *Election) Lead(ctx context.Context, work func(ctx context.Context, token holdfast.Token) error) error {
	work = e.warnIfBrief(work)
	var backoff time.Duration
	var logged *clock.Instant
	for {
		began := clock.Now()
		req := e.client.newHoldRequest(holdfast.Keys(e.key), e.options)
		req.renewUntilUnlock = true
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
		if !mayCampaignAgain(err) || !e.client.caller.HasWorked() && rpc.IsPermanent(err) {
			return err
		}
		failed := err != nil && holdfast.ErrorCode(err) != holdfast.CodeLocked
		if failed && (logged == nil || logged.Elapsed() >= leadLogInterval) {
			logged = new(clock.Now())
			slog.WarnContext(ctx, "a candidate is retrying after an error of the lock service", "key", e.key, "err", err)
		}
		backoff = rpc.NextBackoff(backoff)
		if began.Elapsed() > rpc.MaxBackoff {
			backoff = rpc.NextBackoff(0)
		}
		if !timing.Sleep(ctx, backoff/2+rand.N(backoff/2)) {
			return rpc.ContextError(ctx)
		}
	}
}

// Lead logs a warning if its work function keeps returning immediately. A run counts as immediate
// if it returns nil in less than briefWork. The warning is logged after briefTerms such runs in a
// row.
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

// lead runs work and then resigns. If the leadership has already ended, an error from work is
// expected and is discarded.
func (e *Election) lead(ctx context.Context, held *Held, work func(context.Context, holdfast.Token) error) error {
	defer held.Unlock(ctx) // if this fails, the next campaign retries the unlock, or the hold expires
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
