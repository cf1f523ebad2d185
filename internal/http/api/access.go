package api

import (
	"net/http"
	"strings"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
	"holdfast/internal/http/httpserver"
)

// access is the permission that a route requires. Permissions on individual keys are checked
// separately for each call, by auth.Guard.
type access uint8

const (
	accessUnset   access = iota // the route specifies no permission, so all requests are rejected
	accessPublic                // no credentials; the route reveals nothing about locks
	accessCaller                // any valid access token or client certificate
	accessAdmin                 // the admin permission
	accessViewer                // the admin permission, or the list permission on all keys
	accessMetrics               // the metrics permission
)

// authorize returns an error if the caller lacks the required permission. Without a keyring, access
// control is off.
func (h *Handler) authorize(x *exchange, required access) error {
	if required == accessPublic || h.options.Keyring == nil && required != accessUnset {
		return nil
	}
	if required == accessUnset {
		return &holdfast.Error{Code: holdfast.CodeForbidden, Message: "the server defines no access rule for this path"}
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

// authenticate identifies the caller by its bearer token or, if the request has none, by its client
// certificate.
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
	// The response to a wrong token is deliberately delayed. That must not delay other clients,
	// whose lock requests may be waiting to see whether this request is an unlock. Dismiss ends
	// their wait.
	done := httpserver.Dismiss(x.request)
	defer done()
	h.attempts.Delay(x.request.RemoteAddr, h.options.Logger, x.request.Context().Done(), h.stopping.Done())
	return nil, unauthenticated("Authorization: not a valid Bearer token")
}

// certificateName returns the name in the client certificate of r, and whether r has a verified
// certificate.
func certificateName(r *http.Request) (name string, verified bool) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", false
	}
	return certs.NameOf(r.TLS.VerifiedChains[0][0]), true
}

func unauthenticated(message string) error {
	return &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: message}
}
