package stream

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"holdfast"
	"holdfast/internal/http/calls"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/wire"
)

// callInfo holds the parts of a request that the stream needs to respond to it. A call that waits
// for the store keeps only this summary, because it is much smaller than a wire.Request.
type callInfo struct {
	id          uint64
	op          wire.Op
	bind        bool
	uid         string
	requestID   wire.RequestID
	traceParent string

	operation string // operation label in metrics
	arrived   time.Time
}

func newCallInfo(request *wire.Request, arrived time.Time) callInfo {
	return callInfo{
		id:          request.ID,
		op:          request.Op,
		bind:        request.Bind,
		uid:         request.UID,
		requestID:   request.RequestID,
		traceParent: request.TraceParent,
		operation:   calls.Operation(request),
		arrived:     arrived,
	}
}

func (s *Stream) contextOf(call *callInfo) context.Context {
	if call.op == wire.OpLock {
		return s.ctx
	}
	return s.detachedCtx
}

// respond runs one step of a call. If the call completes, respond adds the response to the batch
// and records the metrics. If not, it returns the Pending for the next step.
func (s *Stream) respond(ctx context.Context, call *callInfo, step calls.Step, batch *responseBatch) (pending calls.Pending) {
	batch.next()
	begin := len(batch.text)
	text, pending, err := s.do(ctx, call, step, batch.text)
	outcome := calls.OutcomeOK
	switch {
	case pending.Finish != nil:
		batch.text = text[:begin] // keep the buffer if it has grown, or every call would grow it again
		batch.undo()
		return pending
	case err == nil:
		batch.text = text
		if call.op == wire.OpLock {
			batch.grants = append(batch.grants, delivery.Grant{UID: call.uid, Request: call.requestID, Tokens: pending.Granted})
		}
	default:
		var e *holdfast.Error
		e, outcome = s.errorResponse(ctx, call, err)
		batch.text = wire.AppendErrorResponse(batch.text[:begin], call.id, e)
	}
	s.server.options.Counters.Count(call.operation, outcome, time.Since(call.arrived))
	return pending
}

// logID returns the ID under which a call is logged: its trace ID if it has one, and otherwise the
// ID of the upgrade request.
func (s *Stream) logID(call *callInfo) string {
	return cmp.Or(wire.TraceID(call.traceParent), s.id)
}

// errorResponse converts the error of a call to the error for the client, and returns the outcome
// label for the metrics.
func (s *Stream) errorResponse(ctx context.Context, call *callInfo, err error) (e *holdfast.Error, outcome string) {
	e, ok := errors.AsType[*holdfast.Error](err)
	switch {
	case ok && context.Cause(ctx) != s.server.options.DisconnectCause:
	case ctx.Err() != nil:
		// The client has disconnected and never sees this error.
		return holdfast.Unavailable(err, "the connection has ended"), calls.OutcomeDisconnected
	default:
		e = calls.LogFailure(s.server.options.Calls.Logger, s.logID(call), "stream", call.op.String(), err)
	}
	s.server.options.Calls.RecordError(e, s.address)
	s.server.options.Calls.RecordDenial(s.detachedCtx, e, call.op.String(), s.address)
	return e, string(e.Code)
}

// do runs one step of a call, and appends the response to out if the call succeeds. A panic in the
// call is logged and returned as an error.
func (s *Stream) do(ctx context.Context, call *callInfo, step calls.Step, out []byte) (_ []byte, pending calls.Pending, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = calls.LogPanic(s.server.options.Calls.Logger, s.logID(call), "stream", call.op.String(), value)
		}
	}()
	head := wire.Head{ID: call.id, Status: http.StatusOK}
	if call.bind {
		head.Grace = s.server.options.Calls.BindGrace
	}
	out = wire.AppendHead(out, head)
	body := len(out)
	out, pending, err = step(ctx, out)
	if err == nil && pending.Finish == nil {
		out[body] = ','
	}
	return out, pending, err
}
