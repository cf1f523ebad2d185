package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"
)

// Pair is a PEM-encoded certificate and its private key.
type Pair struct{ Cert, Key []byte }

// Kind selects what a generated certificate may be used for.
type Kind int

const (
	ForServer Kind = iota // server authentication
	ForClient             // client authentication
	ForPeer               // both, for connections between nodes
)

// backdated is how far in the past a new certificate becomes valid, to tolerate clock skew.
const backdated = time.Hour

// NewCA generates a self-signed CA with the given common name. The now argument is the current
// time, from which the CA's lifetime is counted.
func NewCA(name string, now time.Time, lifetime time.Duration) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	template := newTemplate(name, now, lifetime)
	template.IsCA = true
	template.BasicConstraintsValid = true
	template.MaxPathLenZero = true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	return sign(template, template, key, key)
}

// New generates a certificate with the given common name, signed by the receiver, which must be a
// CA. The hosts argument lists the DNS names and IP addresses of a server or node.
func (authority Pair) New(kind Kind, name string, hosts []string, now time.Time, lifetime time.Duration) (Pair, error) {
	signer, err := authority.parse()
	if err != nil {
		return Pair{}, fmt.Errorf("the certificate authority is invalid: %w", err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	template := newTemplate(name, now, lifetime)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	if kind != ForClient {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	if kind != ForServer {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return sign(template, signer.Leaf, key, signer.PrivateKey)
}

func newTemplate(name string, now time.Time, lifetime time.Duration) *x509.Certificate {
	return &x509.Certificate{
		Subject:   pkix.Name{CommonName: name},
		NotBefore: now.Add(-backdated),
		NotAfter:  now.Add(lifetime),
	}
}

func sign(template, parent *x509.Certificate, key *ecdsa.PrivateKey, signer crypto.PrivateKey) (Pair, error) {
	certificate, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return Pair{}, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	}, nil
}
