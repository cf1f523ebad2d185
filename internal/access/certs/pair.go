package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
)

type certificate struct {
	*x509.Certificate
	line int
}

// parseCertificates returns the certificates in a PEM file, and fails if there are none. It skips
// blocks with keys or parameters, because some tools write everything to one file.
//
// Any other block is an error. Skipping a revocation list, for example, would leave the user
// believing that the list is enforced.
func parseCertificates(text []byte) ([]certificate, error) {
	blocks, err := readBlocks(text)
	if err != nil {
		return nil, err
	}
	var found []certificate
	for _, b := range blocks {
		switch {
		case b.isKey() || strings.HasSuffix(b.kind, " PARAMETERS"):
		case b.kind == "CERTIFICATE" || b.kind == "X509 CERTIFICATE":
			parsed, err := x509.ParseCertificate(b.der)
			if err != nil {
				return nil, fmt.Errorf("line %d: the certificate that begins here is damaged: %w", b.line, err)
			}
			found = append(found, certificate{parsed, b.line})
		default:
			return nil, fmt.Errorf("line %d: unexpected block %q; only certificates are allowed", b.line, b.kind)
		}
	}
	if len(found) == 0 {
		return nil, errors.New("no certificate found")
	}
	return found, checkSignatures(found)
}

// checkSignatures verifies the signature of each certificate whose issuer is also in bundle. This
// detects corruption, since changing one character often yields a certificate that still parses but
// has a different key.
func checkSignatures(bundle []certificate) error {
	for _, c := range bundle {
		signed := true
		for _, issuer := range bundle {
			if !issuer.issued(c) {
				continue
			}
			err := issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
			var insecure x509.InsecureAlgorithmError
			signed = err == nil || errors.Is(err, x509.ErrUnsupportedAlgorithm) || errors.As(err, &insecure)
			if signed {
				break
			}
		}
		if !signed {
			return fmt.Errorf("line %d: the certificate that begins here, or that of its issuer %q, is damaged: the signature does not match", c.line, c.Issuer)
		}
	}
	return nil
}

// issued reports whether c names the receiver as its issuer. It compares key IDs as well as names,
// because a CA keeps its name when its key is rotated.
func (issuer certificate) issued(c certificate) bool {
	if !bytes.Equal(c.RawIssuer, issuer.RawSubject) {
		return false
	}
	if len(c.AuthorityKeyId) == 0 {
		return bytes.Equal(c.RawIssuer, c.RawSubject)
	}
	return bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId)
}

func (b *block) isKey() bool {
	return b.kind == "PRIVATE KEY" || strings.HasSuffix(b.kind, " PRIVATE KEY")
}

// parseKeys returns the private keys in a PEM file, each encoded as a separate PEM block.
func parseKeys(text []byte) ([][]byte, error) {
	blocks, err := readBlocks(text)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	for _, b := range blocks {
		if !b.isKey() {
			continue
		}
		if b.encrypted || b.kind == "ENCRYPTED PRIVATE KEY" {
			return nil, fmt.Errorf("line %d: the private key is encrypted; decrypt it with openssl pkey", b.line)
		}
		keys = append(keys, pem.EncodeToMemory(&pem.Block{Type: b.kind, Bytes: b.der}))
	}
	if len(keys) == 0 {
		return nil, errors.New("no private key found")
	}
	return keys, nil
}

// parse returns the certificate chain together with the private key of its first certificate.
func (p Pair) parse() (tls.Certificate, error) {
	chain, err := parseCertificates(p.Cert)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("the certificate: %w", err)
	}
	keys, err := parseKeys(p.Key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("the key: %w", err)
	}
	var mismatch error
	for i, c := range chain {
		leaf := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
		for _, key := range keys {
			pair, err := tls.X509KeyPair(leaf, key)
			switch {
			case err == nil && i > 0:
				return pair, fmt.Errorf("the chain is in the wrong order: the certificate of the key begins in line %d and must be the first", c.line)
			case err == nil:
				pair.Certificate = orderChain(chain)
				return pair, nil
			case mismatch == nil:
				mismatch = err
			}
		}
	}
	return tls.Certificate{}, mismatch
}

// orderChain orders chain so that each certificate is followed by its issuer, as TLS 1.2 clients
// may require. Unrelated certificates go last.
func orderChain(chain []certificate) [][]byte {
	rest := slices.Clone(chain)
	var ordered [][]byte
	for at := 0; at >= 0; {
		last := rest[at]
		ordered = append(ordered, last.Raw)
		rest = slices.Delete(rest, at, at+1)
		at = slices.IndexFunc(rest, func(c certificate) bool { return c.issued(last) })
	}
	for _, c := range rest {
		ordered = append(ordered, c.Raw)
	}
	return ordered
}
