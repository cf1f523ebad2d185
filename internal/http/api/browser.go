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

// checkOrigin rejects cross-origin requests from browsers. This includes read-only requests,
// because a page must not be able to open streams or learn anything from response times. Safe
// methods on public routes are exempt, as are requests with neither an Origin nor a Sec-Fetch-Site
// header.
func (h *Handler) checkOrigin(r *http.Request, required access) error {
	if r.Header["Origin"] == nil && r.Header["Sec-Fetch-Site"] == nil {
		// Browsers normally send at least one of these two headers, so allow a request without
		// them. It usually comes from another kind of client, or is a same-origin request from an
		// old browser. Browsers also omit both headers in a cross-origin GET, for example for an
		// image, that goes over http:// to a host other than localhost. Allowing that is harmless,
		// because the page cannot read the response.
		return nil
	}
	checked := *r
	if required != accessPublic {
		// CrossOriginProtection.Check allows every GET, so have it treat the request as a POST.
		checked.Method = http.MethodPost
	}
	// Behind a proxy, X-Forwarded-Host is the host that the browser requested. A proxy that
	// rewrites Host to localhost must send it. A cross-origin page cannot forge this header,
	// because setting it would trigger a CORS preflight.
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

// checkHost protects a server that listens on loopback against DNS rebinding, in which the owner of
// a web page points its domain at 127.0.0.1 to give the page the same origin as the server.
//
// It accepts a Host header only if it names loopback, appears in Options.Hosts, or matches the
// server's certificate, because a page cannot choose those names. It also accepts any request with
// a valid access token, which a local proxy or its clients can have but such a page cannot. A
// client certificate is not sufficient, because browsers send it automatically.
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
