package certs

import (
	"os"
	"slices"
	"time"
)

// maxNotice is the longest time before its expiry at which a certificate becomes due for renewal.
const maxNotice = 30 * 24 * time.Hour

// Expiry holds the time at which a certificate expires and the time at which it is due for renewal.
// Renewal is due 30 days before expiry or once 75% of the lifetime has passed, whichever is later.
type Expiry struct{ At, Renewal time.Time }

// ExpiryOf returns the expiry of a certificate in the given file. The second argument says whether
// the file is a CA bundle.
//
// For a certificate chain, ExpiryOf uses the leaf certificate. For a CA bundle, it uses the CA that
// expires last. During a CA rotation, the bundle contains both the old and the new CA, and the old
// one may be left to expire.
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
