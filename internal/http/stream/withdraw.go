package stream

import (
	"context"
	"errors"

	"holdfast/internal/http/calls"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// A client can give a lock request a withdrawal ID, and use it to withdraw the request over HTTP
// even after the stream has closed; see package withdrawal. This file registers such requests.

// beginCall wraps [calls.Runner.Begin], and first registers the call if it has a withdrawal ID.
func (s *Stream) beginCall(ctx context.Context, call *wire.Request, out []byte) ([]byte, calls.Pending, error) {
	if call.RequestID == 0 {
		return s.server.options.Calls.Begin(ctx, &s.bound, call, out)
	}
	if s.server.options.Requests == nil {
		return out, calls.Pending{}, messages.UnknownField("", `"request"`, "")
	}
	request, err := s.server.options.Requests.BeginFast(withdrawal.ID{UID: call.UID, Request: call.RequestID}, call.Keys)
	if err != nil {
		return out, calls.Pending{}, err
	}
	named := withdrawableCall{stream: s, callID: call.ID, fast: request}
	return named.run(ctx, out, func(ctx context.Context, out []byte) ([]byte, calls.Pending, error) {
		return s.server.options.Calls.Begin(ctx, &s.bound, call, out)
	})
}

// withdrawableCall is a lock request with a withdrawal ID.
type withdrawableCall struct {
	stream *Stream
	callID uint64
	fast   withdrawal.FastRequest
	// The queued field is nil at first. It is set if the call has to wait, and then takes the place
	// of the fast field.
	queued *withdrawal.Request
}

// errPanicked marks the outcome of a call as unknown after a panic.
var errPanicked = errors.New("the call has panicked")

// run executes one step of the call. After the last step, it reports the result to the registry.
func (n withdrawableCall) run(ctx context.Context, out []byte, step calls.Step) (_ []byte, pending calls.Pending, err error) {
	err = errPanicked // overwritten unless the step panics
	defer func() {
		switch {
		case pending.Finish != nil:
			pending = n.wrapNextStep(pending)
		case n.queued != nil:
			err = n.queued.End(pending.Granted, err)
		default:
			err = n.stream.server.options.Requests.EndFast(&n.fast, pending.Granted, err)
		}
	}()
	return step(ctx, out)
}

// wrapNextStep wraps pending.Finish in n.run, so that the withdrawal registry learns the call's
// final result. If the next step may wait in the queue, the call leaves the fast path first.
func (n withdrawableCall) wrapNextStep(pending calls.Pending) calls.Pending {
	if n.queued == nil && !pending.InOrder {
		n.queued = n.stream.promote(n.callID, n.fast)
	}
	next := pending.Finish
	pending.Finish = func(ctx context.Context, out []byte) ([]byte, calls.Pending, error) { return n.run(ctx, out, next) }
	return pending
}

// promote moves the call with the given ID off the registry's fast path, so that a withdrawal can
// interrupt its wait; see [withdrawal.Registry.Promote].
func (s *Stream) promote(id uint64, request withdrawal.FastRequest) *withdrawal.Request {
	s.mu.Lock()
	if _, inFlight := s.calls[id]; !inFlight {
		// A withdrawal can call Stream.cancel as soon as Promote runs. Add the call to s.calls
		// first, because Stream.cancel ignores calls that it does not find there.
		s.calls[id] = nil
	}
	s.mu.Unlock()
	return s.server.options.Requests.Promote(&request, func() { s.cancel(id) })
}
