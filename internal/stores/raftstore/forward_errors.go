package raftstore

import (
	"context"
	"net/http"

	"holdfast"
	"holdfast/internal/wire"
)

// A nodeClient sends requests on behalf of the owners whose requests this node forwards. An
// ordinary client withdraws a failed lock request in the background, or releases its keys. A
// nodeClient must not, because the owner may have retried through another node and may now hold
// those keys. Instead it tells the store which outcomes are unknown. The leader cleans up an
// abandoned request when it notices the closed connection, or else the hold expires.

// forwardingTransport is the transport of a nodeClient. It disables the client's own cleanup.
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

// cancellationError returns the error to report for a forwarded call that returned err. If the call
// failed and ctx was canceled with a *holdfast.Error as its cause, the result is that cause. If
// outcomeUnknown is also true, the result is a copy of the cause that is marked as an unknown
// outcome. In every other case the result is err.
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
