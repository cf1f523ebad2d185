package redislua

import (
	"fmt"
	"strings"
	"unicode"
)

// The reply of a command or a script is nil, an int64, a string of arbitrary bytes, a Status, an
// Error or a List.
type (
	Status string // a simple string, such as OK
	Error  string // an error reply, which starts with its upper-case code
	List   []any
)

// Error implements the error interface, so that commands can return an error reply as their error.
func (e Error) Error() string { return string(e) }

// LimitError reports that a script exceeds a limit that Redis does not have.
type LimitError struct{ Reply Error }

// Error returns the text of the reply.
func (e LimitError) Error() string { return string(e.Reply) }

// Errorf returns an Error with the code ERR.
func Errorf(format string, args ...any) Error { return Error("ERR " + fmt.Sprintf(format, args...)) }

// Unsupportedf returns an Error with the code UNSUPPORTED, for a Redis feature that this server
// lacks.
//
// The usual code ERR would mislead programs that use the PHP client phpredis. For ERR, phpredis
// returns false, which programs take to mean that the lock is held. For other codes it throws an
// exception.
func Unsupportedf(format string, args ...any) Error {
	return Error("UNSUPPORTED " + fmt.Sprintf(format, args...))
}

// OtherData is the advice given to a program that tries to store data other than locks.
const OtherData = "Holdfast keeps locks, and no other data; leave that in Redis, and use a second client for the locks"

// OneLine prepares client input for an error message. It truncates text to limit bytes, and
// replaces control characters and invalid UTF-8.
func OneLine(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit] + "…"
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
}
