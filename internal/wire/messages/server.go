package messages

import (
	"fmt"
	"strings"

	"holdfast"
)

const noLeader = "there is no leader"

// NoLeader returns the error for a request that finds no leader.
func NoLeader() *holdfast.Error {
	return holdfast.Unavailable(nil, "%s at the moment", noLeader)
}

// NoQuorum returns the error for a request that finds no leader because the given nodes are
// unreachable.
func NoQuorum(needed, voters int, unreachable string) *holdfast.Error {
	return holdfast.Unavailable(nil, "%s: %d of %d nodes are needed, and these are unreachable: %s", noLeader, needed, voters, unreachable)
}

// IsNoLeader reports whether err came from [NoLeader] or [NoQuorum]. A waiting client then retries
// for longer.
func IsNoLeader(err *holdfast.Error) bool {
	return err.Code == holdfast.CodeUnavailable && strings.HasPrefix(err.Message, noLeader)
}

const weight = "weight: "

// WeightsUnavailable returns the error for a weighted request that a service cannot accept yet,
// because one of its servers might count the weight as 1. The need argument says what the servers
// must do, and obstacle says which server does not.
func WeightsUnavailable(need, obstacle string) *holdfast.Error {
	return holdfast.Unavailable(nil, "%sthe first weighted lock needs %s to run holdfast 1.4 or later, but %s", weight, need, obstacle)
}

// IsWeightsUnavailable reports whether err came from [WeightsUnavailable]. Such a service still
// grants other locks.
func IsWeightsUnavailable(err *holdfast.Error) bool {
	return err.Code == holdfast.CodeUnavailable && strings.HasPrefix(err.Message, weight)
}

const speaksTLS = "this port speaks TLS"

// TLSRequired returns the error for a plain HTTP request to a TLS port.
func TLSRequired() *holdfast.Error {
	return holdfast.Invalid("%s: use https://", speaksTLS)
}

// IsTLSRequired reports whether err came from [TLSRequired]. A client then tries another address.
func IsTLSRequired(err *holdfast.Error) bool {
	return strings.Contains(err.Message, speaksTLS)
}

const (
	unknown      = "unknown "
	unknownField = unknown + "field "
)

// UnknownField returns the error for a JSON field that the server does not know. The where argument
// precedes the phrase and hint follows the quoted name. Both may be empty.
func UnknownField(where, quotedName, hint string) *holdfast.Error {
	return holdfast.Invalid("%s%s%s%s", where, unknownField, quotedName, hint)
}

// UnknownParameter returns the error for a query parameter that the server does not know.
func UnknownParameter(name string) *holdfast.Error {
	return holdfast.Invalid("%squery parameter %.64q", unknown, name)
}

// IsUnknownName reports whether err came from [UnknownParameter], or from [UnknownField] for a
// top-level field. The server may be older than the client.
func IsUnknownName(err *holdfast.Error) bool {
	return err.Code == holdfast.CodeInvalid && strings.HasPrefix(err.Message, unknown)
}

const (
	forbiddenKey = "key "
	forbiddenUID = "uid "
)

// KeyForbidden returns the error for a caller that lacks a permission on key.
func KeyForbidden(key, caller, permission string) *holdfast.Error {
	message := fmt.Sprintf("%s%q: %q has no permission to %s it", forbiddenKey, key, caller, permission)
	return &holdfast.Error{Code: holdfast.CodeForbidden, Message: message}
}

// IsKeyForbidden reports whether err came from [KeyForbidden].
func IsKeyForbidden(err *holdfast.Error) bool {
	return err.Code == holdfast.CodeForbidden && strings.HasPrefix(err.Message, forbiddenKey)
}

// UIDForbidden returns the error for a uid that lacks the prefix to which caller is restricted.
func UIDForbidden(uid, caller, prefix string) *holdfast.Error {
	message := fmt.Sprintf("%s%q: %q may only use uids that begin with %q, and each owner needs its own", forbiddenUID, uid, caller, prefix)
	return &holdfast.Error{Code: holdfast.CodeForbidden, Message: message}
}

// IsUIDForbidden reports whether message came from [UIDForbidden].
func IsUIDForbidden(message string) bool {
	return strings.HasPrefix(message, forbiddenUID+`"`)
}

const (
	path           = "path: "
	missingFeature = "this "
)

// NoRoute returns the error for a path that the server does not serve.
func NoRoute(reason string) *holdfast.Error {
	return &holdfast.Error{Code: holdfast.CodeNotFound, Message: path + reason}
}

// IsNoRoute reports whether message came from [NoRoute] or [MissingFeature].
func IsNoRoute(message string) bool {
	return strings.HasPrefix(message, path)
}

// MissingFeature returns the error for a route whose feature the server lacks. The reason continues
// the word "this", as in "server keeps no history".
func MissingFeature(reason string) *holdfast.Error {
	return NoRoute(missingFeature + reason)
}

// WithoutPath removes the reference to the path from a message of [MissingFeature]. It returns other
// messages unchanged.
func WithoutPath(message string) string {
	if strings.HasPrefix(message, path+missingFeature) {
		return strings.TrimPrefix(message, path)
	}
	return message
}

const notReady = "not ready: "

// NotReady returns the error of a readiness check that has failed.
func NotReady(cause error, reason string) *holdfast.Error {
	return holdfast.Unavailable(cause, "%s%s", notReady, reason)
}

// NotReadyReason returns the reason in a message of [NotReady]. It returns other messages unchanged.
func NotReadyReason(message string) string {
	return strings.TrimPrefix(message, notReady)
}
