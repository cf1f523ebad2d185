package rpc

import (
	"cmp"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// host represents one configured URL, which may stand for several servers. A host name can resolve
// to several addresses, as a Kubernetes headless service does. Each address gets its own endpoint,
// so that the client can fail over between them after any error. A net.Dialer alone would try the
// next address only if it could not connect.
type host struct {
	byName *endpoint // connects to the URL as given
	// The connect function creates the endpoint for one of the host's IP addresses. It is nil if
	// the client does not look up this host in DNS.
	connect   func(address string) *endpoint
	addresses []*endpoint // one per IP address if the name resolves to several; otherwise empty
}

func (h *host) endpoints() []*endpoint {
	if len(h.addresses) > 0 {
		return h.addresses
	}
	return []*endpoint{h.byName}
}

// setAddresses updates the host's resolved addresses. An address that was already known keeps its
// endpoint and its place in the failover order, because name servers may shuffle their responses.
func (h *host) setAddresses(found []string) {
	port := cmp.Or(h.byName.url.Port(), map[string]string{"http": "80", "https": "443"}[h.byName.url.Scheme])
	var endpoints []*endpoint
	for _, e := range h.addresses {
		if slices.Contains(found, e.url.Hostname()) {
			endpoints = append(endpoints, e)
		}
	}
	for _, ip := range found {
		if !slices.ContainsFunc(endpoints, func(e *endpoint) bool { return e.url.Hostname() == ip }) {
			endpoints = append(endpoints, h.connect(net.JoinHostPort(ip, port)))
		}
	}
	if len(endpoints) < 2 {
		endpoints = nil
	}
	h.addresses = endpoints
}

// isName reports whether server's host is a DNS name that may resolve to several servers, as
// opposed to an IP address or localhost.
func isName(server *url.URL) bool {
	name := strings.TrimSuffix(server.Hostname(), ".")
	_, err := netip.ParseAddr(name)
	return err != nil && !strings.EqualFold(name, "localhost")
}

// proxyOf returns the proxy that transport uses for server, or nil if there is none.
//
// Do not call it before the first request. net/http reads HTTP_PROXY and the related variables on
// first use and caches them. An earlier call would make it miss values that the program sets after
// creating the client.
func proxyOf(transport http.RoundTripper, server *url.URL) *url.URL {
	if t, ok := transport.(*http.Transport); ok && t.Proxy != nil {
		if proxy, err := t.Proxy(&http.Request{URL: server}); proxy != nil || err != nil {
			return cmp.Or(proxy, server) // an invalid proxy setting also counts as a proxy
		}
	}
	return nil
}

// connectTo returns a function that creates an endpoint for one of server's addresses. The endpoint
// still uses server's host name for the Host header and for certificate verification.
func (c *Caller) connectTo(server *url.URL, secure *tls.Config) func(address string) *endpoint {
	transport := c.newTransport()
	transport.Proxy = nil
	if secure == nil {
		secure = &tls.Config{}
	}
	if secure.ServerName == "" {
		secure = secure.Clone()
		secure.ServerName = server.Hostname()
	}
	c.useTLS(transport, secure)
	c.transports = append(c.transports, transport)
	c.addFallback(transport)
	return func(address string) *endpoint {
		at := *server
		at.Host = address
		e := newEndpoint(c, &at, transport)
		e.host = server.Host
		return e
	}
}
