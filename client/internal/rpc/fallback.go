package rpc

import "net/http"

// maxFallbackConns limits the connections to one server that carry renewals while a client has lost
// its stream. After a restart, all holds are renewed together, and a TLS handshake for each of them
// could outlast their TTL.
const maxFallbackConns = 64

// addFallback creates the counterpart of the transport t to which maxFallbackConns applies. The
// limit needs its own transport, because waiting lock requests would use up the connections.
func (c *Caller) addFallback(t *http.Transport) {
	limited := c.newTransport()
	limited.Proxy, limited.TLSClientConfig = t.Proxy, t.TLSClientConfig
	limited.MaxConnsPerHost = maxFallbackConns
	c.fallbacks[t] = limited
}

// transportFor returns the transport for sending call as an HTTP request. A client that has never
// had a stream has no limit, because HTTP is its normal route.
func (e *endpoint) transportFor(call *Call) http.RoundTripper {
	c := e.caller
	if !call.isRenewal() || c.Holds.Load() <= maxFallbackConns || c.fastestHandshake.Load() == 0 {
		return e.transport
	}
	if s := e.stream.current.Load(); s != nil && s.isOpen() {
		return e.transport
	}
	if t, ok := e.transport.(*http.Transport); ok && c.fallbacks[t] != nil {
		return c.fallbacks[t]
	}
	return e.transport // the program has provided the transport
}
