package raftstore

import (
	"context"
	"net"
	"net/http"

	"holdfast/internal/stores/raftstore/peers"
)

// With peer TLS, a new connection costs both nodes far more CPU time than a request. If every
// request in a burst opened one, the handshakes would delay the responses, so that further requests
// would also find no idle connection. Raft's heartbeats would then be late, and each new leader would
// face the same burst. A node therefore limits the handshakes that its clients can cause.
const (
	maxForwardingDials   = 16 // concurrent dials to the leader for forwarded requests
	maxAnnouncementDials = 2  // concurrent dials to each node for announcements
	maxBackgroundCalls   = 8  // concurrent late releases and revocations, each with its own connection
)

// dialLimiter is an HTTP transport that limits concurrent dials, but not open connections. A request
// that waits for its turn to dial takes any connection that becomes idle in the meantime.
type dialLimiter struct{ *http.Transport }

// roundTripDoneKey is the context key for a channel that is closed when the request that started a
// dial no longer needs it. An http.Transport passes on a request's values, but not its cancellation.
type roundTripDoneKey struct{}

// limitDials wraps transport, which must not have been used yet, so that it runs at most n dials.
func limitDials(transport *http.Transport, n int) dialLimiter {
	dial, turns := transport.DialContext, make(chan struct{}, n)
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		done, limited := ctx.Value(roundTripDoneKey{}).(chan struct{})
		if !limited {
			return dial(ctx, network, address)
		}
		// The wait counts toward the timeout, so a request to a silent node fails no later.
		ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
		defer cancel()
		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
			return dial(ctx, network, address)
		case <-done:
			return nil, context.Canceled
		case <-ctx.Done():
			// Report a "dial" error, from which the caller can tell that no request was sent.
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
	}
	return dialLimiter{transport}
}

// RoundTrip implements [http.RoundTripper]. A WebSocket is exempt from the limit, because it carries
// the requests of many clients and cannot take over an idle connection.
func (l dialLimiter) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Header.Get("Upgrade") != "" {
		return l.Transport.RoundTrip(request)
	}
	done := make(chan struct{})
	defer close(done)
	return l.Transport.RoundTrip(request.WithContext(context.WithValue(request.Context(), roundTripDoneKey{}, done)))
}
