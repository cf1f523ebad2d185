package calls

import (
	"log/slog"
	"runtime/debug"

	"holdfast"
)

// Failure logs an unexpected error of a request, and returns the refusal for the client. id is the id of the request, or empty.
func LogFailure(log *slog.Logger, id, method, path string, err error) *holdfast.Error {
	log.Error("a request failed", "request_id", id, "method", method, "path", path, "error", err)
	return internalError(err)
}

// Panicked does the same for a request that has panicked with value.
func LogPanic(log *slog.Logger, id, method, path string, value any) *holdfast.Error {
	log.Error("a request panicked",
		"request_id", id, "method", method, "path", path, "panic", value, "stack", string(debug.Stack()))
	return internalError(nil)
}

func internalError(cause error) *holdfast.Error {
	e := holdfast.Unavailable(cause, "an unexpected failure; the log of the server has more")
	e.OutcomeUnknown = true
	return e
}
