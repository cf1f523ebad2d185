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

// Files names the PEM files for one side of a connection: its certificate chain, its private key,
// and the CAs that it trusts. Unused names are empty.
type Files struct{ Cert, Key, CA string }

// Names returns the file names that are set.
func (f Files) Names() []string {
	return slices.DeleteFunc([]string{f.Cert, f.Key, f.CA}, func(name string) bool { return name == "" })
}

// load reads the files into a TLS configuration. Without a CA file, it trusts the system roots.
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

// Source provides a TLS configuration whose files can be reloaded. It is safe for concurrent use.
type Source struct {
	files  Files
	auth   tls.ClientAuthType
	protos []string
	peers  bool

	// current is the most recently loaded configuration. It is used to accept connections and, on a
	// cluster node, to dial other nodes.
	//
	// All connections share one tls.Config, which lets them resume TLS sessions. Reload creates a
	// new tls.Config, so a session from before a change of the trusted CAs cannot be resumed.
	current atomic.Pointer[tls.Config]
}

// OpenServer loads the configuration for a server. The auth argument is the server's policy for
// client certificates, which are verified against files.CA only. The remaining arguments are the
// ALPN protocols that the server offers.
func OpenServer(files Files, auth tls.ClientAuthType, protos ...string) (*Source, error) {
	s := &Source{files: files, auth: auth, protos: protos}
	if files.Cert == "" {
		return nil, errors.New("a certificate is missing")
	}
	if (files.CA == "") != (auth == tls.NoClientCert) {
		return nil, errors.New("verifying client certificates requires a certificate authority, and a certificate authority has no other use here")
	}
	return s, s.Reload()
}

// OpenPeer loads the configuration for a cluster node, which acts as both server and client. The
// node trusts only files.CA. It accepts only certificates that are valid for both server and client
// authentication, so that an ordinary client certificate cannot impersonate a node.
func OpenPeer(files Files) (*Source, error) {
	s := &Source{files: files, auth: tls.RequireAndVerifyClientCert, peers: true}
	if files.Cert == "" || files.CA == "" {
		return nil, errors.New("a node needs a certificate, its key and a certificate authority")
	}
	return s, s.Reload()
}

// Reload reads the files again. If they are invalid, it returns an error and keeps the previous
// configuration. Existing connections are unaffected.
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

// verifyPeerUsage checks that the peer's certificate is valid for both server and client
// authentication. crypto/tls checks only the role that the peer has in this connection.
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

// Server returns a configuration for a listener. Each handshake uses the most recently loaded
// files.
func (s *Source) Server() *tls.Config {
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.current.Load(), nil }}
}

// Peer returns the configuration for either end of a connection between nodes. Call it for each
// connection, because the files may have been reloaded. The result is shared and must not be
// modified; [tls.Dialer] sets the server name in a copy.
func (s *Source) Peer() *tls.Config { return s.current.Load() }
