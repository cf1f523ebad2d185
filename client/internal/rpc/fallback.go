package rpc

import (
	"context"
	"net/http"
	"time"
)

// maxFallbackConns limits the connections to one server that carry renewals while a client has lost
// its stream. After a restart, all holds are renewed together, and a TLS handshake for each of them
// could outlast their TTL.
const maxFallbackConns = 64

// The limit ends once HTTP renewals have worked for fallbackPeriod without a new stream. A proxy may
// have stopped passing streams, and on a slow link, so few connections cannot renew thousands of holds.
const fallbackPeriod = 500 * time.Millisecond

// The limit returns after outageFailures HTTP renewals have failed in a row. Among thousands of
// renewals, occasional failures would otherwise make it permanent.
const outageFailures = 8

// addFallback creates the counterpart of the transport t to which maxFallbackConns applies. The
// limit needs its own transport, because waiting lock requests would use up the connections.
func (c *Caller) addFallback(t *http.Transport) {
	limited := c.newTransport()
	limited.Proxy = t.Proxy
	c.useTLS(limited, t.TLSClientConfig)
	limited.MaxConnsPerHost = maxFallbackConns
	c.fallbacks[t] = limited
}

// needsLimit reports whether the client has many holds and has lost its stream. A client that has
// never had a stream needs no limit, because HTTP is its normal route.
func (e *endpoint) needsLimit() bool {
	c := e.caller
	return c.Holds.Load() > maxFallbackConns && c.fastestHandshake.Load() != 0 && !e.hasStream()
}

func (e *endpoint) hasStream() bool {
	s := e.stream.current.Load()
	return s != nil && s.isOpen()
}

// httpWorks reports whether HTTP renewals have worked for long enough to end the limit.
func (e *endpoint) httpWorks() bool {
	since := e.httpWorksSince.Load()
	return since != nil && time.Since(*since) > fallbackPeriod
}

// transportFor returns the transport for sending call as an HTTP request. While the limit applies,
// it waits for the renewal's turn. The caller must cancel ctx when the request has finished.
func (e *endpoint) transportFor(ctx context.Context, call *Call) http.RoundTripper {
	c := e.caller
	if !call.isRenewal() || !e.needsLimit() || e.httpWorks() {
		return e.transport
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= fallbackPeriod {
		return e.transport // the renewal has no time to wait for a connection
	}
	if t, ok := e.transport.(*http.Transport); ok && c.fallbacks[t] != nil {
		return e.awaitTurn(ctx, c.fallbacks[t])
	}
	return e.transport // the program has provided the transport
}

// awaitTurn returns limited once that transport has room, or the normal transport if the limit ends
// first. In the transport's own queue, a renewal would keep waiting after the limit has ended.
func (e *endpoint) awaitTurn(ctx context.Context, limited http.RoundTripper) http.RoundTripper {
	for {
		select {
		case e.fallbackTurns <- struct{}{}:
			context.AfterFunc(ctx, func() { <-e.fallbackTurns })
			return limited
		case <-ctx.Done():
			return limited // the transport reports the error
		case <-time.After(fallbackPeriod / 5):
			// A new stream shows that the server has restarted, so the remaining renewals stay limited.
			if e.httpWorks() && e.needsLimit() {
				return e.transport
			}
		}
	}
}

// noteHTTPRenewal records the result of a renewal over HTTP. Temporary failures restore the limit,
// because the server may be restarting. Timeouts do not, because the limit may have caused them.
func (e *endpoint) noteHTTPRenewal(failed *failure) {
	switch {
	case e.hasStream():
		// The result will be out of date when this stream closes.
	case failed == nil:
		e.httpFailures.Store(0)
		isFirst := e.httpWorksSince.CompareAndSwap(nil, new(time.Now()))
		if isFirst && e.needsLimit() {
			e.stream.dialNow() // upgrades that failed during the outage must not delay the stream
		}
	case failed.retry && !failed.timedOut():
		failures := e.httpFailures.Add(1)
		if failures >= outageFailures {
			e.httpWorksSince.Store(nil)
		}
	}
}
