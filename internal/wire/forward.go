package wire

import "net/http"

// ForwardingTransport marks the HTTP transport with which a server forwards requests to another
// server, using the Go client. With such a transport, the Go client does not withdraw or unlock
// anything after a failed call. Doing so could release a valid lock, because the request's original
// sender may have retried through another server and now hold the keys.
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
