package api

import (
	"net/http"
	"strings"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/httpserver"
)

// access is the right that a route requires. Which keys a caller may lock or list is checked for each call, by auth.Guard.
type access uint8

const (
	accessUnset   access = iota // a route without a right in the table: all requests are refused
	accessPublic                // none: the route says nothing about locks
	accessCaller                // a valid token or certificate
	accessAdmin                 // the verb admin
	accessViewer                // the verb admin, or list on every key
	accessMetrics               // the verb metrics
)

// authorize refuses a request whose caller lacks the right that its route requires. Without a keyring there is no access control.
func (h *Handler) authorize(x *exchange, required access) error {
	if required == accessPublic || h.options.Keyring == nil && required != accessUnset {
		return nil
	}
	if required == accessUnset {
		return &holdfast.Error{Code: holdfast.CodeForbidden, Message: "the server does not say who may use this path"}
	}
	caller, err := h.authenticate(x)
	if err != nil {
		return err
	}
	x.caller = caller
	x.request = x.request.WithContext(auth.WithCaller(x.request.Context(), caller))
	switch required {
	case accessCaller:
		return nil
	case accessViewer:
		return caller.AuthorizeService(auth.Admin | auth.List)
	case accessMetrics:
		return caller.AuthorizeService(auth.Metrics)
	}
	return caller.AuthorizeService(auth.Admin)
}

// authenticate returns the caller of a request: that of its bearer token or, if it has none, that of its client certificate.
func (h *Handler) authenticate(x *exchange) (*auth.Caller, error) {
	values := x.request.Header["Authorization"]
	if len(values) == 0 {
		name, verified := certificateName(x.request)
		if caller := h.options.Keyring.Certificate(name); caller != nil {
			return caller, nil
		}
		if verified {
			return nil, auth.UnknownCertificate(name)
		}
		return nil, unauthenticated("credentials are missing: send a token as Authorization: Bearer")
	}
	if scheme, token, _ := strings.Cut(values[0], " "); len(values) == 1 && strings.EqualFold(scheme, "Bearer") {
		if caller := h.options.Keyring.Token(token); caller != nil {
			return caller, nil
		}
	}
	done := httpserver.Dismiss(x.request) // the locks of other clients must not wait for this delay
	defer done()
	h.attempts.Delay(x.request.RemoteAddr, h.options.Logger, x.request.Context().Done(), h.stopping.Done())
	return nil, unauthenticated("Authorization: not a valid Bearer token")
}

// certificateName returns the name in the client certificate, and whether there is a certificate that was verified.
func certificateName(r *http.Request) (name string, verified bool) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", false
	}
	return certs.NameOf(r.TLS.VerifiedChains[0][0]), true
}

func unauthenticated(message string) error {
	return &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: message}
}
