// Package exit has the errors with which commands fail, and the exit status of each.
package exit

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"holdfast/internal/access/secret"
)

// Exit statuses. docs/cli.md lists those of each command. Unavailable to Done
// follow sysexits.h as closely as it allows; the last three are a shell's.
const (
	Failed        = 1   // the command failed
	Usage         = 2   // invalid flags, arguments or settings
	Unavailable   = 69  // no server is available
	Refused       = 70  // a server refused the request, for a reason without a separate status
	NotAcquired   = 75  // other owners hold a key, or waiting would deadlock
	Lost          = 76  // the hold has expired, or a token names no hold
	Done          = 77  // with --done, the job is already done; test programs use it for a skipped test
	Broken        = 78  // verify: a rule was broken
	Incomplete    = 79  // verify: most of the events could not be checked
	NotExecutable = 126 // the command to run exists, but cannot be executed
	NotFound      = 127 // the command to run does not exist
	SignalBase    = 128 // plus the number of the signal
)

// UsageError is an error that the user can correct with other flags, variables or lines in .env.
type UsageError string

func (e UsageError) Error() string { return string(e) }

// Error is an error with its own exit status. If the message is empty, nothing is printed.
type Error struct {
	status  int
	message string
}

func (e *Error) Error() string { return e.message }

// With returns an error with its own exit status. If the message is empty, nothing is printed.
func With(status int, message string) error { return &Error{status, message} }

// Signal is the error of a process or a command that a signal has ended. Nothing is printed.
type Signal syscall.Signal

func (Signal) Error() string { return "" }

func Status(err error) int {
	if exit, ok := errors.AsType[*Error](err); ok {
		return exit.status
	}
	if by, ok := errors.AsType[Signal](err); ok {
		return SignalBase + int(by)
	}
	_, usage := errors.AsType[UsageError](err)
	_, parse := errors.AsType[*kong.ParseError](err)
	if usage || parse {
		return Usage
	}
	return Failed
}

// kongMissingValue is kong's message for a flag at the end of the command line that lacks its value.
const kongMissingValue = `expected value value but got "EOL" (<EOL>)`

// OneLine returns the message of an error on a single line, even if it contains a value with line breaks.
// It removes secrets, since the message may quote any argument or variable.
func OneLine(err error) string {
	message := strings.ReplaceAll(err.Error(), kongMissingValue, "needs a value")
	if status := Status(err); status != NotAcquired && status != Lost && status != Done {
		message = secret.Redact(message) // these three quote lock keys, which may look like base64
	}
	message = strings.TrimPrefix(message, context.Canceled.Error()+": ") // the client adds it to the cause, such as a Signal
	message = strings.TrimPrefix(message, ": ")                          // a Signal before it has no text
	return strings.Join(strings.FieldsFunc(message, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
}
