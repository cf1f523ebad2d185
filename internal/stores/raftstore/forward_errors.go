package raftstore

import (
	"context"
	"net/http"

	"holdfast"
)

// A nodeClient is an ordinary client, but what it sends are requests of others: an owner may repeat one through another node, and then
// hold the keys. So the client does nothing in the background, and the store learns which outcomes are unknown. If a request has left
// something at the leader, that ends there: the leader notices the end of the connection, or the hold expires.

// forwarding is the transport of a nodeClient.
type forwardingTransport struct{ *http.Transport }

// unknownKey is the key under which the ctx of a lock request has a pointer to a bool: whether its outcome is unknown.
type unknownKey struct{}

// OutcomeUnknown is called by the client.
func (forwardingTransport) OutcomeUnknown(ctx context.Context) {
	if unknown, ok := ctx.Value(unknownKey{}).(*bool); ok {
		*unknown = true
	}
}

// lock sends a lock request. If ctx ends, it returns a grant that has just arrived, or the cause, which says whether the outcome is
// known.
func (l *nodeClient) lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	unknown := false
	grant, err := l.Client.Lock(context.WithValue(ctx, unknownKey{}, &unknown), req)
	return grant, cancellationError(ctx, err, unknown)
}

// Unlock is that of the client. The store repeats it, in turn with later requests for the same hold.
func (l *nodeClient) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	keys, err := l.Client.Unlock(ctx, req)
	return keys, cancellationError(ctx, err, true)
}

// Extend is that of the client.
func (l *nodeClient) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	extension, err := l.Client.Extend(ctx, req)
	return extension, cancellationError(ctx, err, true)
}

// gaveUp returns the error of a request. If its ctx has ended with an error of ours, that is returned, with OutcomeUnknown in a copy
// if the request may have had an effect.
func cancellationError(ctx context.Context, err error, unknown bool) error {
	refusal, ours := context.Cause(ctx).(*holdfast.Error)
	switch {
	case err == nil || !ours:
		return err
	case !unknown:
		return refusal
	}
	given := *refusal
	given.OutcomeUnknown, given.Cause = true, refusal
	return &given
}
