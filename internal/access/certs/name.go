package certs

import "crypto/x509"

// NameOf returns the name that identifies a client certificate in the auth file. It is the first of
// these that exists: the common name, the first URI (as used by SPIFFE), or the first DNS name.
func NameOf(c *x509.Certificate) string {
	switch {
	case c.Subject.CommonName != "":
		return c.Subject.CommonName
	case len(c.URIs) > 0:
		return c.URIs[0].String()
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	}
	return ""
}
