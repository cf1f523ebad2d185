package wire

import "net/http"

// ForwardingTransport marks an HTTP transport that a server uses to forward requests to another
// server through the Go client.
//
// The Go client normally cleans up after a failed call, by withdrawing the request or unlocking its
// keys. With a ForwardingTransport, it does not. The request's original sender may have retried
// through another server and may now hold the keys. A cleanup would release that valid lock.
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
