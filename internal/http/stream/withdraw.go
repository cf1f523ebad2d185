package stream

import (
	"context"
	"errors"
	"slices"

	"holdfast"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/wire"
)

// A client may give a lock request an id, by which it can be withdrawn over HTTP, also after the stream has ended; see
// package withdrawal. All other requests bypass the functions in this file.

// beginCall begins a call, as [calls.Runner.Begin] does.
func (s *Stream) beginCall(ctx context.Context, call *wire.Request, out []byte) ([]byte, calls.Pending, error) {
	if call.RequestID == 0 {
		return s.server.options.Calls.Begin(ctx, &s.bound, call, out)
	}
	if s.server.options.Requests == nil {
		return out, calls.Pending{}, holdfast.Invalid(`unknown field "request"`)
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

// namedCall is a lock request with an id.
type withdrawableCall struct {
	stream *Stream
	callID uint64
	fast   withdrawal.FastRequest
	queued *withdrawal.Request // in place of brief, once the call has to wait
}

// errPanicked is the error of a call whose outcome is unknown, since it has panicked.
var errPanicked = errors.New("the call has panicked")

// run carries out a step of the call, and ends the request after the last one.
func (n withdrawableCall) run(ctx context.Context, out []byte, do calls.Step) (_ []byte, pending calls.Pending, err error) {
	err = errPanicked // until do returns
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
	return do(ctx, out)
}

// follow lets run carry out the next step, too.
func (n withdrawableCall) wrapNextStep(pending calls.Pending) calls.Pending {
	if n.queued == nil {
		n.fast.Keys = slices.Clone(n.fast.Keys) // the reader uses those of the call again
	}
	if n.queued == nil && !pending.InOrder {
		n.stream.mu.Lock()
		if _, inFlight := n.stream.calls[n.callID]; !inFlight {
			n.stream.calls[n.callID] = nil // from here on, cancel finds it
		}
		n.stream.mu.Unlock()
		n.queued = n.stream.server.options.Requests.Promote(&n.fast, func() { n.stream.cancel(n.callID) })
	}
	next := pending.Finish
	pending.Finish = func(ctx context.Context, out []byte) ([]byte, calls.Pending, error) { return n.run(ctx, out, next) }
	return pending
}
