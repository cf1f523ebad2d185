package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"testing"
)

// At boot the clock is not set yet, and a certificate may just be renewed.
func TestWhatPassesIsAskedAgain(t *testing.T) {
	for _, test := range []struct {
		cause    error
		hopeless bool
	}{
		{&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}, false},
		{errors.New("remote error: tls: expired certificate"), false},
		{errors.New("Too Many Requests"), false}, // of a proxy
		{errors.New("Forbidden"), true},
		{&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}, true},
		{&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.NotAuthorizedToSign}}, true},
	} {
		failed := noResponse(&url.URL{Host: "a"}, test.cause)
		if failed.permanent != test.hopeless || IsPermanent(failed.Error) != test.hopeless {
			t.Errorf("%v: hopeless is %t", test.cause, failed.permanent)
		}
	}
}
