package auth

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// A digest lets an operator compare the auth files of several servers. It covers the hashes of the
// access tokens, because a token can be replaced under the same name.
//
// The digest must not help its readers to guess an entry. Any token from [NewToken] that the reader
// does not know adds 256 secret bits to the input, so that no guess can be confirmed. A file may
// lack such a token, however, if it has only certificate names or tokens that a person chose. The
// hash function is therefore slow, and its result is short.
const (
	digestRounds = 100_000
	digestBytes  = 4

	// digestSalt is fixed, because all servers must compute the same digest. For the same reason,
	// a later release must not change the digest of an existing file.
	digestSalt = "holdfast auth file"
)

// NoDigest takes the place of the digest on a server that has no auth file.
const NoDigest = "none"

// Digest returns a short text that identifies the current entries, or [NoDigest] if k is nil. It
// does not depend on the file's formatting, or on the order of its entries and grants.
func (k *Keyring) Digest() string {
	if k == nil {
		return NoDigest
	}
	return k.current.Load().digest()
}

func (e *entries) computeDigest() string {
	var file File
	add := func(known *entry) {
		sorted := known.Entry
		sorted.Grants = slices.Clone(known.grants)
		slices.SortFunc(sorted.Grants, func(a, b Grant) int { return strings.Compare(a.Prefix, b.Prefix) })
		file.Entries = append(file.Entries, sorted)
	}
	for _, known := range e.tokens {
		add(known)
	}
	for _, known := range e.certificates {
		add(known)
	}
	slices.SortFunc(file.Entries, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	key, err := pbkdf2.Key(sha256.New, string(file.Text()), []byte(digestSalt), digestRounds, sha256.Size)
	if err != nil {
		panic(err) // the parameters are constant and valid
	}
	return hex.EncodeToString(key[:digestBytes])
}
