// Package exit defines the exit statuses of the holdfast command and the errors that carry them.
package exit

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"holdfast/internal/access/secret"
)

// Exit statuses. docs/cli.md lists the statuses of each command. The values from 69 to 77 follow
// sysexits.h where possible, and those from 126 follow the shell's conventions.
const (
	Failed        = 1   // the command failed
	Usage         = 2   // invalid flags, arguments or settings
	Unavailable   = 69  // no server is available
	Rejected      = 70  // the server rejected the request, and no more specific status applies
	NotAcquired   = 75  // another owner holds a key, or waiting would deadlock
	Lost          = 76  // the hold expired, or a lock token matches no hold
	Done          = 77  // the job is already done (--done); test harnesses read 77 as "skipped"
	Violation     = 78  // verify found a violation
	Incomplete    = 79  // verify could not check most of the events
	NotExecutable = 126 // the child command exists but cannot be executed
	NotFound      = 127 // the child command does not exist
	SignalBase    = 128 // added to the number of a fatal signal
)

// UsageError is an error that the user can fix by changing flags, variables or .env. Its exit
// status is [Usage].
type UsageError string

func (e UsageError) Error() string { return string(e) }

// Error is an error with an explicit exit status. If the message is empty, nothing is printed.
type Error struct {
	status  int
	message string
}

func (e *Error) Error() string { return e.message }

// With returns an [Error] with the given exit status and message.
func With(status int, message string) error { return &Error{status, message} }

// Signal reports that this process or its child command was terminated by a signal. Its message is
// empty, so nothing is printed.
type Signal syscall.Signal

func (Signal) Error() string { return "" }

// Status returns the exit status for err, which must not be nil.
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

// OneLine returns the message of err as a single line.
//
// If the exit status is NotAcquired, Lost or Done, the message is not redacted. Such messages quote
// lock keys, which can look like secrets but must stay readable. All other messages have secrets
// redacted, because they may quote any argument or variable.
func OneLine(err error) string {
	message := err.Error()
	if status := Status(err); status != NotAcquired && status != Lost && status != Done {
		message = secret.Redact(message)
	}
	// The client puts "context canceled: " before the cause of a cancellation. Keep only the cause.
	message = strings.TrimPrefix(message, context.Canceled.Error()+": ")
	// If err wraps a Signal, the message has the form "SIGNAL: details". The SIGNAL part is empty,
	// so remove the ": " that is left at the start.
	message = strings.TrimPrefix(message, ": ")
	return strings.Join(strings.FieldsFunc(message, func(r rune) bool { return r == '\n' || r == '\r' }), " ")
}
