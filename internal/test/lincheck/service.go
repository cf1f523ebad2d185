package lincheck

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
)

// Service wraps a lock service and records all calls to it. The wrapped service is stored in the To
// field. It must not retry, because each call in the history has to correspond to exactly one
// request. The exception is a client that resends its calls on a new stream; see Service.reconnects.
type Service struct {
	To     holdfast.Service
	Record *Recorder
	Client string // name of the caller, for debugging

	Server string        // the server that receives the calls; see Op.Server
	Apart  time.Duration // calls at least this far apart are applied in order; see Op.Apart
	Redis  bool          // whether To is a Redis client; see Op.Redis

	// ConfirmsWithdrawal indicates that the wrapped service waits for the server to report the
	// outcome of every lock request, even an abandoned one. If the field is false, abandoned
	// requests are recorded with Op.GaveUp, and must leave no hold.
	ConfirmsWithdrawal bool
}

// begin records the start of a call, and returns its ID.
func (s *Service) begin(op Op) int {
	op.Client, op.Server, op.Apart, op.Redis = s.Client, s.Server, s.Apart.Milliseconds(), s.Redis
	return s.Record.begin(op)
}

// Lock calls s.To.Lock and records the call.
func (s *Service) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	id := s.begin(Op{
		Kind: Lock, UID: req.UID, Asks: slices.Clone(req.Keys),
		Exp: req.Exp.Milliseconds(), Wait: req.Wait.Milliseconds(), Within: req.Within,
	})
	reconnects := s.reconnects()
	grant, err := s.To.Lock(ctx, req)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		if holdfast.ErrorCode(err) == holdfast.CodeInvalid {
			// A request that changes a weight is invalid only while the owner's other hold or
			// request exists. A delayed or earlier attempt may have found none, and been granted.
			op.Outcome = Open
		}
		op.MayRemainQueued = op.MayRemainQueued || s.reconnects() > reconnects
		op.Held = grant.Tokens
		op.GaveUp = ctx.Err() != nil && !s.ConfirmsWithdrawal && !s.Redis // SET and scripts are never revoked
	})
	return grant, err
}

// reconnects returns how often s.To has replaced its stream, or zero if it does not count that. If
// the number grows during a call, the server may still read an earlier attempt from the old stream.
func (s *Service) reconnects() int64 {
	if to, counts := s.To.(interface{ Reconnects() int64 }); counts {
		return to.Reconnects()
	}
	return 0
}

// goClient is implemented by [client.Client] and the types that embed it.
type goClient interface {
	Election(key string, options ...client.Option) *client.Election
}

// Unlock calls s.To.Unlock and records the call.
func (s *Service) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	id := s.begin(Op{Kind: Unlock, UID: req.UID, Tokens: req.Tokens})
	var returned []holdfast.Token
	if req.Returned == nil {
		req.Returned = &returned
	}
	keys, err := s.To.Unlock(ctx, req)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		if _, repeats := s.To.(goClient); repeats && op.Outcome == NoEffect {
			// The Go client retries a failed unlock in the background, so the unlock may still take
			// effect.
			op.Outcome = Open
		}
		if len(*req.Returned) > 0 && op.Outcome == Done {
			// The server reports that some tokens had already been released. Either this call or an
			// earlier one may have released them.
			op.Outcome = Open
		}
		if to, knows := s.To.(interface{ Unanswered() bool }); knows {
			op.Unanswered = to.Unanswered()
		}
		for _, token := range req.Tokens {
			if len(keys) > len(op.Held) && keys[len(op.Held)] == token.Key {
				op.Held = append(op.Held, token)
			}
		}
		if len(op.Held) != len(keys) {
			op.Error = "unlock answered other keys, or in another order"
		}
	})
	return keys, err
}

// Extend calls s.To.Extend and records the call.
func (s *Service) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	id := s.begin(Op{
		Kind: Extend, UID: req.UID, Tokens: req.Tokens, All: req.Tokens == nil,
		Exp: req.Exp.Milliseconds(),
	})
	extension, err := s.To.Extend(ctx, req)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		op.Held, op.Lost = extension.Tokens, extension.Lost
	})
	return extension, err
}

// Check calls s.To.Check and records the call.
func (s *Service) Check(ctx context.Context, keys []string) (bool, error) {
	id := s.begin(Op{Kind: CheckKeys, Keys: keys})
	is, err := s.To.Check(ctx, keys)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		op.AnyHeld = is
	})
	return is, err
}

// Get calls s.To.Get and records the call.
func (s *Service) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	id := s.begin(Op{Kind: Get, Keys: []string{key}})
	state, err := s.To.Get(ctx, key)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		op.Holders, op.Waiters = state.Holders, state.Waiters
	})
	return state, err
}

// setOutcome derives the outcome of op from the error that the call returned.
func (op *Op) setOutcome(err error) {
	op.Outcome = Done
	if err == nil {
		return
	}
	op.Error, op.Outcome = err.Error(), Open
	e, ok := errors.AsType[*holdfast.Error](err)
	switch {
	case !ok:
	case e.Code == holdfast.CodeLocked:
		op.Outcome, op.Blockers = Locked, e.Blockers
		op.MayRemainQueued = e.OutcomeUnknown
	case e.Code == holdfast.CodeDeadlock:
		op.Outcome, op.Cycle = Deadlock, e.Cycle
	case e.Code == holdfast.CodeCancelled && !e.OutcomeUnknown:
		op.Outcome = Withdrawn
	case !e.OutcomeUnknown:
		op.Outcome = NoEffect
	}
}
