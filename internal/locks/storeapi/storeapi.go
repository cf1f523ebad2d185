// Package storeapi defines the interface between a server's front ends and the store that keeps its
// locks. The rules cited by number are listed in internal/README.md.
package storeapi

import (
	"context"
	"errors"
	"time"

	"holdfast"
	"holdfast/internal/wire/messages"
)

// Store extends [holdfast.Service] with the operations that only a server needs. Every store
// implements all of them, and a wrapper must delegate all of them. A replicated store forwards
// operations to its leader. All methods are safe for concurrent use.
type Store interface {
	holdfast.Service

	// StartLock and StartUnlock are the non-blocking forms of Lock and Unlock, so that one
	// goroutine can start many operations. If the error is nil, the caller must finish the returned
	// [Call].
	StartLock(ctx context.Context, req holdfast.LockRequest) (Call[holdfast.Grant], error)
	StartUnlock(ctx context.Context, req holdfast.UnlockRequest) (Call[[]string], error)

	// GetLimited is like Get, but returns only the first waiters in the queue, up to the given
	// limit. Its cost does not depend on the length of the queue. A limit of zero returns all
	// waiters.
	GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error)

	// GetMulti atomically reads up to [holdfast.MaxKeys] keys and returns their states in the same
	// order. The states omit waiters, and may omit all holders but the first.
	GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error)

	// Transact applies all changes in t atomically. If any key or hold differs from what t expects,
	// it changes nothing and returns a result whose Done field is false.
	Transact(ctx context.Context, t Transaction) (TransactionResult, error)

	// History returns a page of past locks. It includes only the keys in the given scope; a nil
	// scope includes all keys. It returns [ErrNoHistory] if the history is disabled.
	History(ctx context.Context, req holdfast.HistoryRequest, visible Scope) (holdfast.History, error)

	// Jobs summarizes the job runs on the keys in the given scope. It returns [ErrNoHistory] if the
	// history is disabled.
	Jobs(ctx context.Context, req holdfast.JobsRequest, visible Scope) (holdfast.Jobs, error)

	// Contention returns the wait times since the given time, grouped by key prefix. The zero time
	// includes all recorded waits. The limit argument is the maximum number of prefixes in the
	// result. A prefix is included only if all of its keys are in the given scope. Contention
	// returns [ErrNoHistory] if the history is disabled.
	Contention(ctx context.Context, from time.Time, limit int, visible Scope) (holdfast.Contention, error)

	// Sequence makes operations on the same hold run in the order of their arrival, even if
	// different goroutines execute them. Call it as soon as an operation arrives, with the
	// operation's owner and its keys or tokens.
	//
	// Sequence returns two functions. The first derives the context with which the caller must run
	// the operation. The caller must call the second when the operation has finished. Both
	// functions are nil if the operation needs no ordering.
	Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func())

	// Revoke undoes a grant that Lock has already returned, because the response did not reach the
	// client or the client withdrew the request (rule 9). The caller must pass all tokens of the
	// grant.
	//
	// Revoke releases the holds that the grant created, except those that the owner has since
	// locked again or extended. Revoking an upgrade restores the owner's shared hold. Holds also
	// stay if they were confirmed (see Transaction.Confirm), or if uid is not [Revocable].
	//
	// Revoke is not idempotent: a second call could release a hold that another response delivered.
	// Retry it only after an error for which [HadNoEffect] is true.
	Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (RevokeResult, error)

	// Announce broadcasts message to all other servers of the service. It returns when all have
	// responded or ctx is done, and reports whether a handler on any of them returned true. An
	// unreachable server still receives the message if it becomes reachable within a minute, unless
	// ctx has the policy [NoRetry].
	Announce(ctx context.Context, message []byte) bool

	// OnAnnouncement registers a handler for messages from other servers. Every handler receives
	// every message. OnAnnouncement must be called before the first request. It returns false if
	// this kind of store never has other servers.
	OnAnnouncement(answer func(ctx context.Context, message []byte) bool) (others bool)
}

// RevokeResult describes the state of a grant's holds after [Store.Revoke]. The values are ordered
// from RevokeUnknown to Revoked, so the combined result for several holds is the minimum of their
// individual results.
type RevokeResult uint8

const (
	// RevokeUnknown means that the store cannot tell whether the holds still exist, for example
	// because the leader has changed since the grant. It is also the result whenever Revoke returns
	// an error.
	RevokeUnknown RevokeResult = iota

	// StillHeld means that some holds were kept, because their owner also received them in the
	// response to another request.
	StillHeld

	// Revoked means that none of the holds exists any more.
	Revoked
)

// DefaultGracePeriod is how long a queue position stays reserved for a client that may reconnect.
// It is the default of --keep-places. The Redis store ignores that flag and always uses this value.
//
// The manual quotes the value, chiefly in docs/failure-modes.md and redis-backend.md.
const DefaultGracePeriod = 5 * time.Second

// ErrMayReconnect is a cancellation cause for the context of a Lock call. It tells the store that
// the client may retry the request, for example because the server that forwarded it has failed.
// The store then keeps the queue position, or the undelivered grant, for the grace period (rule 9).
var ErrMayReconnect = errors.New("the request has ended, and its client may reconnect")

// HadNoEffect reports whether err proves that a request changed nothing. If it returns false, the
// request was executed or may have been.
func HadNoEffect(err error) bool {
	e, ok := errors.AsType[*holdfast.Error](err)
	return ok && !e.OutcomeUnknown
}

// ErrNoHistory returns the error for a history request to a store whose history is disabled.
func ErrNoHistory() error {
	return messages.MissingFeature("server keeps no history")
}

// CombineHandlers returns an announcement handler that passes each message to both of the given
// handlers. It returns true if either of them does. The first handler may be nil.
func CombineHandlers(first, second func(ctx context.Context, message []byte) bool) func(ctx context.Context, message []byte) bool {
	if first == nil {
		return second
	}
	return func(ctx context.Context, message []byte) bool {
		handled := first(ctx, message)
		return second(ctx, message) || handled
	}
}
