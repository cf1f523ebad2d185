package wire

import "net/http"

// ForwardingTransport is the transport of a Go client that a server uses to forward requests to
// another server. That Go client never cleans up after a failed call, because the request's
// original sender may have retried through another server and now hold the keys.
type ForwardingTransport interface {
	http.RoundTripper

	// ForwardsRequests only marks the transport and is never called.
	ForwardsRequests()
}

// OutcomeUnknownError wraps the error of a lock request that was sent over a [ForwardingTransport]
// and may have been granted. An ordinary client would withdraw such a request instead.
type OutcomeUnknownError struct{ Err error }

func (e *OutcomeUnknownError) Error() string { return e.Err.Error() }
func (e *OutcomeUnknownError) Unwrap() error { return e.Err }
