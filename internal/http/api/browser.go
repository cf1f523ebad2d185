package api

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"holdfast"
	"holdfast/internal/access/certs"
)

// Any web page can make a visitor's browser send requests, even to servers that only the visitor
// can reach. Such requests carry no access token, but a server on localhost may not require one.
// The checks in this file reject them.

// checkOrigin rejects cross-origin requests from browsers. It rejects even read-only requests, so
// that a page cannot open streams or learn anything from response times. Two kinds of requests are
// always allowed:
//   - requests with a safe method, such as GET, to a public route;
//   - requests with neither an Origin nor a Sec-Fetch-Site header.
func (h *Handler) checkOrigin(r *http.Request, required access) error {
	if r.Header["Origin"] == nil && r.Header["Sec-Fetch-Site"] == nil {
		// Browsers normally send at least one of these two headers. A request with neither header
		// is one of the following, all of which are safe to allow:
		//   - a request from a client that is not a browser;
		//   - a same-origin request from an old browser;
		//   - a cross-origin GET over http:// to a host other than localhost, for example for an
		//     image. The page cannot read the response.
		return nil
	}
	checked := *r
	if required != accessPublic {
		// CrossOriginProtection.Check allows every GET, so have it treat the request as a POST.
		checked.Method = http.MethodPost
	}
	// Behind a proxy, the origin must be compared with the host that the browser requested, which
	// is in X-Forwarded-Host. A proxy that rewrites Host to localhost must send this header. A
	// cross-origin page cannot forge the header, because setting it would trigger a CORS preflight.
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",") // each proxy appends a host
	forwarded = strings.TrimSpace(forwarded)
	local := certs.IsLoopbackHost(hostname(r.Host))
	if (forwarded == "" || !local) && h.origins.Check(&checked) == nil {
		return nil
	}
	checked.Host = forwarded
	if forwarded != "" && h.origins.Check(&checked) == nil {
		return nil
	}
	message := "cross-origin requests from web pages are not allowed"
	if forwarded == "" && local {
		message += "; if this is the web UI behind a proxy, configure the proxy to send X-Forwarded-Host"
	}
	return &holdfast.Error{Code: holdfast.CodeForbidden, Message: message}
}

// hostname returns host without its port.
func hostname(host string) string { return (&url.URL{Host: host}).Hostname() }

// checkHost protects a server that listens on loopback against DNS rebinding. In that attack, the
// owner of a web page points the page's domain at 127.0.0.1. The browser then treats the page and
// the server as the same origin, but still sends the page's domain in the Host header.
//
// checkHost accepts a request in two cases:
//   - The Host header has a name that an attacker cannot choose: a loopback name, an entry of
//     Options.Hosts, or a name in the server's certificate.
//   - The request has a valid access token. A local proxy or its clients can have a token, but
//     the attacker's page cannot. A client certificate is not sufficient, because browsers
//     send it automatically.
func (h *Handler) checkHost(x *exchange) error {
	r := x.request
	if !h.onLoopback.Load() || r.Host == "" { // a request without Host is not from a browser
		return nil
	}
	host := hostname(r.Host)
	configured := func(name string) bool {
		return name != "" && strings.EqualFold(strings.TrimSuffix(host, "."), strings.TrimSuffix(name, "."))
	}
	if certs.IsLoopbackHost(host) || slices.ContainsFunc(h.options.Hosts, configured) || h.hasCertificateFor(host) {
		return nil
	}
	if h.options.Keyring != nil && len(r.Header["Authorization"]) > 0 {
		_, err := h.authenticate(x)
		return err
	}
	return &holdfast.Error{
		Code: holdfast.CodeForbidden,
		Message: "Host: this service listens on localhost and accepts only that name and its addresses; " +
			"configure the proxy to send Host: localhost, or the client to send a token",
	}
}

// hasCertificateFor reports whether the server has a TLS certificate that is valid for host.
func (h *Handler) hasCertificateFor(host string) bool {
	config := h.certificate.Load()
	if config == nil {
		return false
	}
	if config.GetConfigForClient != nil {
		if chosen, err := config.GetConfigForClient(&tls.ClientHelloInfo{ServerName: host}); err == nil && chosen != nil {
			config = chosen
		}
	}
	return slices.ContainsFunc(config.Certificates, func(c tls.Certificate) bool {
		return c.Leaf != nil && c.Leaf.VerifyHostname(host) == nil
	})
}
