package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"holdfast/internal/access/secret"
)

// Files are the PEM files of one side of a connection: its certificate with
// intermediate ones, its private key, and the authorities that it trusts.
type Files struct{ Cert, Key, CA string }

func (f Files) Names() []string {
	return slices.DeleteFunc([]string{f.Cert, f.Key, f.CA}, func(name string) bool { return name == "" })
}

// load returns a configuration with the content of the files. Without a CA it trusts the authorities of the machine.
func (f Files) load() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if (f.Cert == "") != (f.Key == "") {
		return nil, errors.New("a certificate needs its key, and a key its certificate")
	}
	if f.Cert != "" {
		cert, err1 := secret.ReadFile(f.Cert)
		key, err2 := secret.ReadFile(f.Key)
		if err := cmp.Or(err1, err2); err != nil {
			return nil, err
		}
		certificate, err := Pair{cert, key}.parse()
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w", f.Cert, f.Key, err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	if f.CA != "" {
		text, err := secret.ReadFile(f.CA)
		if err != nil {
			return nil, err
		}
		authorities, err := parseCertificates(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.CA, err)
		}
		config.RootCAs = x509.NewCertPool()
		for _, authority := range authorities {
			config.RootCAs.AddCert(authority.Certificate)
		}
	}
	return config, nil
}

// Client returns the configuration of a client; nil if there are no files. Without a
// CA it trusts the authorities of the machine.
func Client(f Files) (*tls.Config, error) {
	if f == (Files{}) {
		return nil, nil
	}
	return f.load()
}

// Source has the configuration of one side, and can reload its files. It is safe for
// concurrent use.
type Source struct {
	files  Files
	auth   tls.ClientAuthType
	protos []string
	peers  bool

	// The configuration of the listening side; between nodes, of both. Each load makes
	// a new one, so that sessions can be resumed, but not after a change of the trusted
	// authorities.
	current atomic.Pointer[tls.Config]
}

// OpenServer returns the source for a server with these protocols (ALPN). auth says
// whether clients need a certificate. The server trusts only the authorities in
// files.
func OpenServer(files Files, auth tls.ClientAuthType, protos ...string) (*Source, error) {
	s := &Source{files: files, auth: auth, protos: protos}
	if files.Cert == "" {
		return nil, errors.New("a certificate is missing")
	}
	if (files.CA == "") != (auth == tls.NoClientCert) {
		return nil, errors.New("verifying client certificates needs an authority, and an authority is used only for that")
	}
	return s, s.Reload()
}

// OpenPeer returns the source for a node of a cluster, which is server and client to
// the others. It trusts only the authorities in files, and only certificates for both
// servers and clients, so that a client certificate is not enough for a node.
func OpenPeer(files Files) (*Source, error) {
	s := &Source{files: files, auth: tls.RequireAndVerifyClientCert, peers: true}
	if files.Cert == "" || files.CA == "" {
		return nil, errors.New("a node needs a certificate, its key and an authority")
	}
	return s, s.Reload()
}

// Reload reads the files. If they are invalid, the previous configuration stays in
// use. Existing connections do not change.
func (s *Source) Reload() error {
	next, err := s.files.load()
	if err != nil {
		return err
	}
	next.ClientAuth, next.ClientCAs, next.NextProtos = s.auth, next.RootCAs, s.protos
	if s.peers {
		next.VerifyConnection = func(state tls.ConnectionState) error { return verifyPeerUsage(state, next.RootCAs) }
	}
	s.current.Store(next)
	return nil
}

// goodForNodes checks that the certificate of the other side is valid for servers and
// clients; crypto/tls checks only one of them.
func verifyPeerUsage(state tls.ConnectionState, trusted *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, certificate := range state.PeerCertificates[1:] {
		intermediates.AddCert(certificate)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{
			Roots:         trusted,
			Intermediates: intermediates,
			KeyUsages:     []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Server returns a configuration to listen with. It uses the last loaded files.
func (s *Source) Server() *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.current.Load(), nil }}
}

// Peer returns the configuration for both ends of a connection between nodes. Call it
// for each connection, since the files may have been reloaded. Do not modify it: set
// the server name in a copy, as [tls.Dialer] does.
func (s *Source) Peer() *tls.Config { return s.current.Load() }
