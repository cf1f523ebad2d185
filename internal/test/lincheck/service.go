package lincheck

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
)

// Service sends the calls of a workload to a lock service and records them. To must send each call once: a
// client that retries by itself would make two requests of one call in the history.
type Service struct {
	To     holdfast.Service
	Record *Recorder
	Client string // the caller, for readers of the history

	Server string        // see Op.Server
	Apart  time.Duration // see Op.Apart
	Redis  bool          // see Op.Redis

	// Told says that To waits until the server has said what is left of a lock request that is given up. Otherwise nothing may
	// be left: see Op.GaveUp.
	ConfirmsWithdrawal bool
}

// begin records a call before it is made.
func (s *Service) begin(op Op) int {
	op.Client, op.Server, op.Apart, op.Redis = s.Client, s.Server, s.Apart.Milliseconds(), s.Redis
	return s.Record.begin(op)
}

// Lock locks keys.
func (s *Service) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	id := s.begin(Op{
		Kind: Lock, UID: req.UID, Asks: slices.Clone(req.Keys),
		Exp: req.Exp.Milliseconds(), Wait: req.Wait.Milliseconds(), Within: req.Within,
	})
	grant, err := s.To.Lock(ctx, req)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		op.Held = grant.Tokens
		op.GaveUp = ctx.Err() != nil && !s.ConfirmsWithdrawal
	})
	return grant, err
}

// goClient is a [client.Client], or a service that has one.
type goClient interface {
	Election(key string, options ...client.Option) *client.Election
}

// Unlock unlocks tokens.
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
			op.Outcome = Open // the client goes on in the background
		}
		if len(*req.Returned) > 0 && op.Outcome == Done {
			op.Outcome = Open // an attempt of this call may have released them, or an earlier call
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

// Extend renews the time to live of holds.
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

// Check reports whether one of the keys is held.
func (s *Service) Check(ctx context.Context, keys []string) (bool, error) {
	id := s.begin(Op{Kind: CheckKeys, Keys: keys})
	is, err := s.To.Check(ctx, keys)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		op.AnyHeld = is
	})
	return is, err
}

// Get returns the state of a key.
func (s *Service) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	id := s.begin(Op{Kind: Get, Keys: []string{key}})
	state, err := s.To.Get(ctx, key)
	s.Record.end(id, func(op *Op) {
		op.setOutcome(err)
		op.Holders, op.Waiters = state.Holders, state.Waiters
	})
	return state, err
}

// answered sets the outcome that an error means.
func (op *Op) setOutcome(err error) {
	op.Outcome = Done
	if err == nil {
		return
	}
	op.Error, op.Outcome = err.Error(), Open
	refusal, ok := errors.AsType[*holdfast.Error](err)
	switch {
	case !ok:
	case refusal.Code == holdfast.CodeLocked:
		op.Outcome, op.Blockers = Locked, refusal.Blockers
		op.MayRemainQueued = refusal.OutcomeUnknown
	case refusal.Code == holdfast.CodeDeadlock:
		op.Outcome, op.Cycle = Deadlock, refusal.Cycle
	case refusal.Code == holdfast.CodeCancelled && !refusal.OutcomeUnknown:
		op.Outcome = Withdrawn
	case !refusal.OutcomeUnknown:
		op.Outcome = NoEffect
	}
}
