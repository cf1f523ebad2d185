package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"holdfast"
)

// diagnose checks whether cause points to a misconfigured client or server. If so, it returns a
// description with a suggested fix; otherwise it returns "".
//
// The transient result is true if the problem may go away by itself, as with an expired
// certificate. The certificate may be renewed soon. It may also just appear expired to a machine
// that has booted recently and not set its clock yet.
func diagnose(cause error) (text string, transient bool) {
	text = cause.Error()
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](cause); ok && invalid.Reason == x509.Expired {
		return text + "; renew the certificate of the server, or set the clock", true
	}
	if strings.Contains(text, "remote error: tls: expired certificate") {
		return text + "; renew the client certificate, or set the clock of the server", true
	}
	return diagnosePermanent(cause, text), false
}

// diagnosePermanent is the part of diagnose that recognizes errors that retrying cannot fix. The
// text argument is the error message of cause.
func diagnosePermanent(cause error, text string) string {
	if text == "" { // a context's cause may have no message, which would match an unassigned status below
		return ""
	}
	if _, ok := errors.AsType[wrongURL](cause); ok {
		return text
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](cause); ok {
		return "it does not use TLS; is it at http://?"
	}
	if strings.Contains(text, `malformed HTTP response "\x15\x03`) { // a TLS alert
		return "it speaks TLS; is it at https://?"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](cause); ok {
		return text + "; set the certificate authority in HOLDFAST_CA or in the TLS options of the client"
	}
	if _, ok := errors.AsType[x509.HostnameError](cause); ok {
		return text + "; use a name that is in the certificate, or add this one to it"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](cause); ok {
		return text + "; the certificate of the server cannot be used"
	}
	if strings.Contains(text, "remote error: tls: ") && strings.Contains(text, "certificate") {
		return text + "; it requires a different client certificate: see HOLDFAST_CLIENT_CERT"
	}
	if parsing, ok := errors.AsType[*url.Error](cause); ok && parsing.Op == "parse" || strings.Contains(text, "invalid proxy address") {
		return "the URL of the proxy is not valid: " + text
	}
	for status := http.StatusBadRequest; status < http.StatusInternalServerError; status++ {
		mayPass := status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
		if text == http.StatusText(status) && !mayPass { // net/http reports a failed CONNECT only by its status text
			return "the proxy refuses to connect to it: " + text + "; see HTTPS_PROXY and NO_PROXY"
		}
	}
	return ""
}

// IsPermanent reports whether err was caused by a misconfigured client or server, so that a retry
// would fail too.
func IsPermanent(err error) bool {
	rejection, ok := errors.AsType[*holdfast.Error](err)
	if !ok || rejection.Code != holdfast.CodeUnavailable || rejection.Cause == nil {
		return false
	}
	known, transient := diagnose(rejection.Cause)
	return known != "" && !transient
}

func checkToken(token string) error {
	invalid := func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }
	switch {
	case strings.TrimRight(token, "\r\n") != token:
		return holdfast.Invalid("token: it ends with a line end; remove that, for example with strings.TrimSpace")
	case strings.ContainsFunc(token, invalid):
		return holdfast.Invalid("token: it contains a control character, such as a line end")
	}
	return nil
}
