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

// cure returns what is wrong with the settings of the client or of the server, and how to
// mend it, if that is why an attempt got no answer. No other attempt succeeds before that, unless
// it passes by itself: after the boot of a machine its clock is set, and certificates are renewed.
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

// lasting is cure for what no repetition changes.
func diagnosePermanent(cause error, text string) string {
	if _, ok := errors.AsType[wrongURL](cause); ok {
		return text
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](cause); ok {
		return "it speaks no TLS; is it at http://?"
	}
	if strings.Contains(text, `malformed HTTP response "\x15\x03`) { // a TLS alert
		return "it speaks TLS; is it at https://?"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](cause); ok {
		return text + "; name the authority in HOLDFAST_CA or in the TLS options of the client"
	}
	if _, ok := errors.AsType[x509.HostnameError](cause); ok {
		return text + "; use a name that is in the certificate, or add this one to it"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](cause); ok {
		return text + "; the certificate of the server cannot be used"
	}
	if strings.Contains(text, "remote error: tls: ") && strings.Contains(text, "certificate") {
		return text + "; it wants another client certificate: see HOLDFAST_CLIENT_CERT"
	}
	if parsing, ok := errors.AsType[*url.Error](cause); ok && parsing.Op == "parse" || strings.Contains(text, "invalid proxy address") {
		return "the URL of the proxy is not valid: " + text
	}
	for status := http.StatusBadRequest; status < http.StatusInternalServerError; status++ {
		mayPass := status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
		if text == http.StatusText(status) && !mayPass { // all that net/http tells of the answer to CONNECT
			return "the proxy refuses to connect to it: " + text + "; see HTTPS_PROXY and NO_PROXY"
		}
	}
	return ""
}

// Hopeless reports whether a call failed because of the settings of the client or of the server, so that it will fail again.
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
