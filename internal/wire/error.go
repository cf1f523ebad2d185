package wire

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"holdfast"
)

// Error is the body of an error response, as written by AppendError.
type Error struct {
	Code      holdfast.Code      `json:"error"`
	Message   string             `json:"message"`
	Blockers  []holdfast.Blocker `json:"blockers"`
	Cycle     []holdfast.Link    `json:"cycle"`
	Busy      bool               `json:"busy"`
	NoCluster bool               `json:"no_cluster"`
	Outcome   string             `json:"outcome"`
}

// ReadError parses an error response. The caller must set RetryAfter, which is not in the body. If
// body is not an error response, the result has CodeUnavailable and an unknown outcome.
func ReadError(body []byte) *holdfast.Error {
	resp, err := readComplete(body, func(a Error) bool { return a.Code != "" })
	if err != nil {
		return err.(*holdfast.Error)
	}
	return &holdfast.Error{
		Code:           resp.Code,
		Message:        resp.Message,
		Blockers:       resp.Blockers,
		Cycle:          resp.Cycle,
		Busy:           resp.Busy,
		NoCluster:      resp.NoCluster,
		OutcomeUnknown: resp.Outcome == "unknown",
	}
}

// OverLimit returns the error for a request that this server is too busy to serve. It sets Busy,
// which distinguishes it from the service-wide limits on holds and waiters.
func OverLimit(format string, args ...any) *holdfast.Error {
	return &holdfast.Error{Code: holdfast.CodeLimit, Message: fmt.Sprintf(format, args...), RetryAfter: time.Second, Busy: true}
}

// RawHTTPError returns a complete HTTP/1.1 error response, for writing directly to a connection
// that no HTTP server manages. The caller must close the connection afterwards.
func RawHTTPError(status int, e *holdfast.Error) []byte {
	body := append(AppendError(nil, e), '\n')
	after := ""
	if seconds := RetryAfter(e); seconds > 0 {
		after = fmt.Sprintf("Retry-After: %d\r\n", seconds)
	}
	return fmt.Appendf(nil, "HTTP/1.1 %d %s\r\nContent-Type: application/json\r\nCache-Control: no-store\r\n%sContent-Length: %d\r\nConnection: close\r\n\r\n%s",
		status, http.StatusText(status), after, len(body), body)
}

var statuses = map[holdfast.Code]int{
	holdfast.CodeInvalid:          400,
	holdfast.CodeUnauthenticated:  401,
	holdfast.CodeForbidden:        403,
	holdfast.CodeNotFound:         404,
	holdfast.CodeMethodNotAllowed: 405,
	holdfast.CodeLocked:           409,
	holdfast.CodeDeadlock:         409,
	holdfast.CodeTooLarge:         413,
	holdfast.CodeUnsupportedMedia: 415,
	holdfast.CodeLimit:            429,
	holdfast.CodeCancelled:        499,
}

// Status returns the HTTP status for an error code. Codes without a status of their own get 503.
func Status(code holdfast.Code) int { return cmp.Or(statuses[code], 503) }

// RetryAfter returns the number of seconds that the client should wait before it retries, rounded
// up to at least 1. It returns 0 if e's code does not call for a retry.
func RetryAfter(e *holdfast.Error) int64 {
	if e.Code != holdfast.CodeUnavailable && e.Code != holdfast.CodeLimit {
		return 0
	}
	return max(1, int64((e.RetryAfter+time.Second-1)/time.Second))
}
