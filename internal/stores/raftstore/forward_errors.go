package raftstore

import (
	"context"
	"net/http"

	"holdfast"
	"holdfast/internal/wire"
)

// When a lock request fails, an ordinary client cleans up in the background: it withdraws the
// request or releases the keys. A nodeClient, which forwards requests on behalf of other owners,
// must not do that. The owner may have retried through another node and may now hold those keys.
//
// Instead, a nodeClient marks the errors whose outcome is unknown. The leader cleans up an
// abandoned request when it notices the closed connection, or else the hold expires.

// forwardingTransport is the HTTP transport of a nodeClient. Its type tells the client library that
// the requests are forwarded for other owners, so the library does not withdraw or release a failed
// lock request in the background.
type forwardingTransport struct{ *http.Transport }

var _ wire.ForwardingTransport = forwardingTransport{}

func (forwardingTransport) ForwardsRequests() {}

// lock forwards a lock request. If ctx is done, it still returns a grant that has just arrived.
func (l *nodeClient) lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	grant, err := l.Client.Lock(ctx, req)
	if unknown, ok := err.(*wire.OutcomeUnknownError); ok {
		return grant, cancellationError(ctx, unknown.Err, true)
	}
	return grant, cancellationError(ctx, err, false)
}

// Unlock forwards an unlock. The store retries it, in order with other requests for the same holds.
func (l *nodeClient) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	keys, err := l.Client.Unlock(ctx, req)
	return keys, cancellationError(ctx, err, true)
}

// Extend forwards an extension.
func (l *nodeClient) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	extension, err := l.Client.Extend(ctx, req)
	return extension, cancellationError(ctx, err, true)
}

// cancellationError returns the error to report for a forwarded call that returned err. Its purpose
// is to report why ctx was canceled, instead of the error that the cancellation produced.
//
// If err is nil, or the cause of ctx is not a *holdfast.Error, it returns err unchanged. Otherwise
// it returns the cause of ctx, marked as an unknown outcome if outcomeUnknown is true.
func cancellationError(ctx context.Context, err error, outcomeUnknown bool) error {
	cause, ok := context.Cause(ctx).(*holdfast.Error)
	switch {
	case err == nil || !ok:
		return err
	case !outcomeUnknown:
		return cause
	}
	marked := *cause
	marked.OutcomeUnknown, marked.Cause = true, cause
	return &marked
}
