package holdfast

import (
	"errors"
	"fmt"
	"time"
)

// Code is the reason for a refusal, for programs.
type Code string

// The codes, each with its HTTP status.
const (
	CodeInvalid          Code = "invalid"                // 400: the request is malformed
	CodeUnauthenticated  Code = "unauthenticated"        // 401: missing or wrong credentials
	CodeForbidden        Code = "forbidden"              // 403: not allowed
	CodeNotFound         Code = "not_found"              // 404: the path, or the thing that it names, does not exist
	CodeMethodNotAllowed Code = "method_not_allowed"     // 405: the path has no such method
	CodeLocked           Code = "locked"                 // 409: other owners hold a key, or wait for it ahead in the queue
	CodeDeadlock         Code = "deadlock"               // 409: waiting would close a cycle of owners
	CodeTooLarge         Code = "too_large"              // 413: the request exceeds a limit on its size
	CodeUnsupportedMedia Code = "unsupported_media_type" // 415: a compressed body
	CodeLimit            Code = "limit"                  // 429: a configured limit is reached
	CodeCancelled        Code = "cancelled"              // 499: the client cancelled or withdrew the request
	CodeUnavailable      Code = "unavailable"            // 503: no leader, store unreachable, or server shutting down
)

// Error is a refusal: a code for programs, a message for people, and the fields
// that belong to the code.
type Error struct {
	Code    Code
	Message string

	Blockers []Blocker // with CodeLocked: at most MaxBlockers
	Cycle    []Link    // with CodeDeadlock

	RetryAfter     time.Duration // with CodeUnavailable and CodeLimit: how long to wait before a retry
	Busy           bool          // with CodeLimit: only this server is at its limit, or only for a moment; try another one, or again
	NoCluster      bool          // with CodeUnavailable: the server is in no cluster yet, and waits for one to join
	OutcomeUnknown bool          // the request, or an earlier attempt without an answer, may have taken effect

	Cause error // the underlying error, for logs
}

// Error returns the code and the message.
func (e *Error) Error() string { return string(e.Code) + ": " + e.Message }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Blocker is a hold or, if Waiting is set, a waiter ahead in the queue that
// blocks a request for a key. Exp is the remaining time of the hold. Exp and
// Version are zero for a waiter.
type Blocker struct {
	Key     string
	UID     string
	Version uint64
	Mode    Mode
	Exp     time.Duration
	Note    string
	Waiting bool
}

// Link is an owner in a cycle, and the key for which it waits. The owner of the
// next link holds that key; the first link follows the last.
type Link struct {
	UID string `json:"uid"`
	Key string `json:"key"`
}

// ErrorCode returns the code of the [*Error] in err's chain, or "" if there is
// none.
func ErrorCode(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// Invalid returns the refusal of a malformed request. The message should begin
// with the name of the field.
func Invalid(format string, args ...any) *Error {
	return &Error{Code: CodeInvalid, Message: fmt.Sprintf(format, args...)}
}

// Locked returns the refusal of a request that conflicts with blockers. The
// message names the key and the owner of the first one.
func Locked(blockers []Blocker) *Error {
	e := &Error{Code: CodeLocked, Message: "locked", Blockers: blockers}
	if len(blockers) > 0 {
		b := blockers[0]
		if b.Waiting {
			e.Message = fmt.Sprintf("%q waits for key %q ahead of you", b.UID, b.Key)
		} else {
			e.Message = fmt.Sprintf("key %q is held by %q", b.Key, b.UID)
		}
	}
	return e
}

// Deadlock returns the refusal of a request that would close the cycle.
func Deadlock(cycle []Link) *Error {
	message := "waiting would never end"
	for i, link := range cycle {
		next := cycle[(i+1)%len(cycle)]
		if i == 0 {
			message += fmt.Sprintf(": %q waits for %q, held by %q", link.UID, link.Key, next.UID)
		} else {
			message += fmt.Sprintf(", who waits for %q, held by %q", link.Key, next.UID)
		}
	}
	return &Error{Code: CodeDeadlock, Message: message, Cycle: cycle}
}

// Unavailable returns the refusal of a request while the state of the service
// cannot be reached. The client may retry after a second.
func Unavailable(cause error, format string, args ...any) *Error {
	return &Error{
		Code:       CodeUnavailable,
		Message:    fmt.Sprintf(format, args...),
		RetryAfter: time.Second,
		Cause:      cause,
	}
}

// Unknown returns a copy of the [*Error] in err's chain with OutcomeUnknown set,
// for a request that may still take effect, such as a queued request. If
// there is no such error, it returns err.
func Unknown(err error) error {
	rejection, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	unknown := *rejection
	unknown.OutcomeUnknown = true
	return &unknown
}
