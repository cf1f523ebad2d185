package calls

import (
	"context"
	"log/slog"
	"runtime/debug"
	"strings"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/rejections"
)

// LogFailure logs an unexpected error from a request, and returns the error to send to the client.
// id is the request ID, and may be empty.
func LogFailure(log *slog.Logger, id, method, path string, err error) *holdfast.Error {
	log.Error("a request failed", "request_id", id, "method", method, "path", path, "error", err)
	return internalError(err)
}

// LogPanic is like LogFailure for a request that panicked with value. It also logs the stack.
func LogPanic(log *slog.Logger, id, method, path string, value any) *holdfast.Error {
	log.Error("a request panicked",
		"request_id", id, "method", method, "path", path, "panic", value, "stack", string(debug.Stack()))
	return internalError(nil)
}

// RecordError passes an error response for the client at address to Options.Rejections. It ignores
// the errors with which a stopping server sends its clients elsewhere.
func (r *Runner) RecordError(e *holdfast.Error, address string) {
	if r.Stopping.Err() == nil {
		r.Rejections.RecordError(e, address)
	}
}

// RecordDenial passes an error response to Options.Rejections if it rejects the credentials of the
// caller in ctx. The operation must be one that a client needs to use locks.
func (r *Runner) RecordDenial(ctx context.Context, e *holdfast.Error, operation, address string) {
	if e.Code == holdfast.CodeUnauthenticated || e.Code == holdfast.CodeForbidden && !isOptionalCheck(e, operation) {
		r.Rejections.RecordDenial(rejections.Denial{Code: e.Code, Operation: operation, Address: address, Caller: auth.CallerName(ctx)})
	}
}

// isOptionalCheck reports whether e forbids a check that its client may not need. While "holdfast run"
// waits, it checks its key even if its token may only lock. A job cannot run without the check of its
// done marker, whose key is quoted in the message.
func isOptionalCheck(e *holdfast.Error, operation string) bool {
	return operation == "check" && !strings.Contains(e.Message, jobs.DoneSuffix+`":`)
}

func internalError(cause error) *holdfast.Error {
	e := holdfast.Unavailable(cause, "internal error; see the server log for details")
	e.OutcomeUnknown = true
	return e
}
