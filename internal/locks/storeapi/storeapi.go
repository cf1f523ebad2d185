// Package storeapi contains the interface between a server and the store that keeps its locks.
package storeapi

import (
	"context"
	"errors"
	"time"

	"holdfast"
)

// Store is a [holdfast.Service] with the calls that only servers make. Every store implements all of them, and a type that wraps a
// store passes all of them on. A store whose leader may be another process sends the calls to the leader.
type Store interface {
	holdfast.Service

	// StartLock and StartUnlock begin a Lock or an Unlock without waiting for anything, so that one goroutine can begin many of
	// them. Lock and Unlock do the same and wait for the answer.
	StartLock(ctx context.Context, req holdfast.LockRequest) (Call[holdfast.Grant], error)
	StartUnlock(ctx context.Context, req holdfast.UnlockRequest) (Call[[]string], error)

	// GetLimited is like Get, but returns only the first limit waiters, and does not take longer if there are more. Zero
	// means no limit.
	GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error)

	// GetMulti returns the states of up to [holdfast.MaxKeys] keys at one moment, in the order of keys. They have no waiters, and may
	// lack all holders but the first.
	GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error)

	// Transact makes all changes of t, or none if a key or a hold is not as t says.
	Transact(ctx context.Context, t Transaction) (TransactionResult, error)

	// History returns a page of the past locks on the keys in visible. A nil visible means all keys.
	// It fails with [ErrNoHistory] if the store remembers nothing.
	History(ctx context.Context, req holdfast.HistoryRequest, visible Scope) (holdfast.History, error)

	// Jobs summarizes the job runs on the keys in visible. It fails as History does.
	Jobs(ctx context.Context, req holdfast.JobsRequest, visible Scope) (holdfast.Jobs, error)

	// Contention returns the waits by prefix, for up to limit of the prefixes that visible covers. A
	// zero from means everything that is known. It fails as History does.
	Contention(ctx context.Context, from time.Time, limit int, visible Scope) (holdfast.Contention, error)

	// Arrange records the arrival of a call by uid about keys or tokens, so that calls about the same hold keep their order, even if
	// different goroutines make them. The call must be made later with a ctx that in returns, and end must be called when it has been
	// answered. Both are nil if the order does not matter.
	Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func())

	// Revoke revokes a grant after Lock has returned it, because the answer to the client was lost, or because the client has
	// withdrawn its request (rule 9). It ends the holds that the grant has created, except for those that their owner has locked again
	// or extended since. After an upgrade, the owner has its shared hold again. tokens are all tokens of the grant. Revoke may be
	// repeated only after an error that says that nothing was done: otherwise it could end holds that another answer delivers.
	Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (RevokeResult, error)

	// Announce sends a message to all other servers of the service. It returns when all have answered or ctx ends, and reports whether
	// one of them has answered true. A server that is unreachable gets the message if it is reachable again within a minute.
	Announce(ctx context.Context, message []byte) bool

	// OnAnnouncement adds a function that answers the messages of other servers. Each message is passed to all functions. It must be
	// called before the first request. It returns false if there are never other servers.
	OnAnnouncement(answer func(ctx context.Context, message []byte) bool) (others bool)
}

// Left says what a grant has left behind after it was revoked.
type RevokeResult uint8

const (
	// LeftUnknown: the store cannot say, for example because the leader has changed since the grant. After an error it is
	// always the result.
	RevokeUnknown RevokeResult = iota

	// LeftToOthers: the holds that still exist were delivered by other answers, too.
	StillHeld

	// LeftNothing: none of the holds exists any more.
	Revoked
)

// DefaultGracePeriod is how long a queue position is reserved for a client that may reconnect, unless --keep-places says otherwise.
// That flag is not for Redis: docs/guarantees.md, proxies.md, redis.md and security.md have this time for it.
const DefaultGracePeriod = 5 * time.Second

// ErrMayReconnect is the cause with which the ctx of a Lock ends if the client may send the same request again, for
// example because the server that forwarded the request has failed. The store then reserves the queue position, or the
// undelivered grant, for the grace period (rule 9).
var ErrMayReconnect = errors.New("the request has ended, and its client may reconnect")

// HasFailed reports whether a request with this error has left nothing. Otherwise it was carried out, or may have been.
func HadNoEffect(err error) bool {
	e, ok := errors.AsType[*holdfast.Error](err)
	return ok && !e.OutcomeUnknown
}

func ErrNoHistory() error {
	return &holdfast.Error{Code: holdfast.CodeNotFound, Message: "path: this server keeps no history"}
}

// AnswerBoth returns a function that passes each message to first, unless that is nil, and to second. It answers true if
// either does.
func CombineHandlers(first, second func(ctx context.Context, message []byte) bool) func(ctx context.Context, message []byte) bool {
	if first == nil {
		return second
	}
	return func(ctx context.Context, message []byte) bool {
		handled := first(ctx, message)
		return second(ctx, message) || handled
	}
}
