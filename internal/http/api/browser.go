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

// Any web page can make the browser of its visitor send requests, also to servers that only the visitor can reach. Such requests
// carry no token, but a server on localhost may need none.

// checkOrigin refuses requests from pages of another origin, except to public routes. That includes requests which change
// nothing: a page must not open streams, nor learn anything from the time that an answer takes.
func (h *Handler) checkOrigin(r *http.Request, required access) error {
	if r.Header["Origin"] == nil && r.Header["Sec-Fetch-Site"] == nil {
		// Not a browser, or a request of an old one to its own origin, or a GET over http:// to a name other than localhost, such as
		// that of an image, for which browsers send neither header. The page cannot read the answer.
		return nil
	}
	checked := *r
	if required != accessPublic {
		checked.Method = http.MethodPost // the check allows every GET
	}
	// A proxy can name the host that the browser has requested, and must do so if it sends Host: localhost. A page of another origin
	// cannot: the browser would first ask this server whether it may send the header.
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",") // each further proxy adds one
	forwarded = strings.TrimSpace(forwarded)
	local := certs.IsLoopbackHost(hostname(r.Host))
	if (forwarded == "" || !local) && h.origins.Check(&checked) == nil {
		return nil
	}
	checked.Host = forwarded
	if forwarded != "" && h.origins.Check(&checked) == nil {
		return nil
	}
	message := "a web page of another origin may not ask here"
	if forwarded == "" && local {
		message += "; if it is the page of this service behind a proxy, let the proxy send X-Forwarded-Host"
	}
	return &holdfast.Error{Code: holdfast.CodeForbidden, Message: message}
}

// hostname returns a host without its port.
func hostname(host string) string { return (&url.URL{Host: host}).Hostname() }

// checkHost refuses requests for another host to a server on loopback. The owner of a web page can let its name resolve to
// 127.0.0.1, and then the page is of the same origin as the server (DNS rebinding). Other names are accepted if the server has a
// certificate for them or has them in its settings, since no page can choose those, or if the request has a valid token: a proxy
// on this machine or its clients can have those, such a page cannot. A client certificate proves nothing here, since browsers
// send it by themselves.
func (h *Handler) checkHost(x *exchange) error {
	r := x.request
	if !h.onLoopback.Load() || r.Host == "" { // browsers always send one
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
		Message: "Host: this service listens on localhost, and answers to that name and its addresses only; " +
			"let a proxy send Host: localhost, or the client a token",
	}
}

// hasCertificateFor reports whether the server has a certificate for a name.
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
