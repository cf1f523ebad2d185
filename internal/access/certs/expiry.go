package certs

import (
	"os"
	"slices"
	"time"
)

// maxNotice limits how long before its expiry a certificate is due for renewal.
const maxNotice = 30 * 24 * time.Hour

// Expiry says when a certificate expires (At) and when it is due for renewal. Renewal is due 30
// days before expiry. For a short-lived certificate, it is due later, once 75% of the lifetime has
// passed.
type Expiry struct{ At, Renewal time.Time }

// ExpiryOf returns the expiry of the leaf certificate in file.
//
// If the authorities argument is true, the file is a CA bundle, and ExpiryOf returns the expiry of
// the CA that expires last. During a CA rotation, the bundle contains both the old and the new CA,
// and the old one may be left to expire.
func ExpiryOf(file string, authorities bool) (Expiry, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return Expiry{}, err
	}
	certificates, err := parseCertificates(text)
	if err != nil {
		return Expiry{}, err
	}
	expires := certificates[0] // the leaf; the others are intermediates
	if authorities {
		expires = slices.MaxFunc(certificates, func(a, b certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	}
	notice := min(expires.NotAfter.Sub(expires.NotBefore)/4, maxNotice)
	return Expiry{expires.NotAfter, expires.NotAfter.Add(-notice)}, nil
}
