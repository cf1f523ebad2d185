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

// host is what one URL stands for: a server, or several. A name may have the addresses of several servers, as that of a headless
// service of Kubernetes. A dialer takes the next address only if it cannot connect, so each address gets an endpoint.
type host struct {
	byName    *endpoint                      // connects to the name, or to whatever the URL has in its place
	connect   func(address string) *endpoint // returns an endpoint for an address; nil if there is no name to look up
	addresses []*endpoint                    // of a name with several; otherwise empty
}

func (h *host) endpoints() []*endpoint {
	if len(h.addresses) > 0 {
		return h.addresses
	}
	return []*endpoint{h.byName}
}

// setAddresses sets the addresses of the name, and reports whether there are others than before. An address keeps its endpoint.
func (h *host) setAddresses(found []string) (changed bool) {
	port := cmp.Or(h.byName.url.Port(), map[string]string{"http": "80", "https": "443"}[h.byName.url.Scheme])
	var endpoints []*endpoint
	for _, address := range found {
		address = net.JoinHostPort(address, port)
		has := func(e *endpoint) bool { return e.url.Host == address }
		if slices.ContainsFunc(endpoints, has) {
			continue
		}
		if i := slices.IndexFunc(h.addresses, has); i >= 0 {
			endpoints = append(endpoints, h.addresses[i])
		} else {
			endpoints, changed = append(endpoints, h.connect(address)), true
		}
	}
	if len(endpoints) < 2 {
		endpoints = nil
	}
	changed = changed && endpoints != nil || len(endpoints) != len(h.addresses)
	h.addresses = endpoints
	return changed
}

// isName reports whether a URL has a name that may stand for several servers.
func isName(server *url.URL) bool {
	name := strings.TrimSuffix(server.Hostname(), ".")
	_, err := netip.ParseAddr(name)
	return err != nil && !strings.EqualFold(name, "localhost")
}

// proxyOf returns the proxy through which a transport connects to a server, and nil if it uses none. It must not be called before the
// first request: net/http reads the variables only once, and the program may still set them.
func proxyOf(transport http.RoundTripper, server *url.URL) *url.URL {
	if t, ok := transport.(*http.Transport); ok && t.Proxy != nil {
		if proxy, err := t.Proxy(&http.Request{URL: server}); proxy != nil || err != nil {
			return cmp.Or(proxy, server) // an invalid setting fails each request
		}
	}
	return nil
}

// connectTo returns a function that makes endpoints for the addresses of a server. Their requests, and the check of the
// certificate, have its name.
func (c *Caller) connectTo(server *url.URL, secure *tls.Config) func(address string) *endpoint {
	transport := newTransport()
	transport.Proxy = nil
	if secure == nil {
		secure = &tls.Config{}
	}
	if secure.ServerName == "" {
		secure = secure.Clone()
		secure.ServerName = server.Hostname()
	}
	transport.TLSClientConfig = secure
	c.transports = append(c.transports, transport)
	return func(address string) *endpoint {
		at := *server
		at.Host = address
		e := newEndpoint(c, &at, transport)
		e.host = server.Host
		return e
	}
}
