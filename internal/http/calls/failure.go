package calls

import (
	"log/slog"
	"runtime/debug"

	"holdfast"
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

func internalError(cause error) *holdfast.Error {
	e := holdfast.Unavailable(cause, "internal error; see the server log for details")
	e.OutcomeUnknown = true
	return e
}
