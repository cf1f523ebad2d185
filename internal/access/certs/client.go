package certs

import (
	"crypto/tls"
	"os"
	"sync/atomic"
)

// Client returns the TLS configuration for a client, or nil if f is empty. Without a CA file, the
// client trusts the system roots.
//
// The CA file is read only once. The certificate and its key are read again for each handshake that
// needs them, so a long-running client presents a renewed certificate. While those files are
// invalid, as they are halfway through a renewal, the client presents the last valid pair.
func Client(f Files) (*tls.Config, error) {
	if f == (Files{}) {
		return nil, nil
	}
	config, err := f.load()
	if err != nil || f.Cert == "" {
		return config, err
	}
	c := &clientCertificate{cert: locate(f.Cert), key: locate(f.Key)}
	c.lastValid.Store(&config.Certificates[0])
	config.GetClientCertificate = c.get
	return config, nil
}

// clientCertificate provides a client's current certificate. It is safe for concurrent use.
type clientCertificate struct {
	cert, key location
	lastValid atomic.Pointer[tls.Certificate]
}

// get implements [tls.Config.GetClientCertificate]. Like crypto/tls, it presents no certificate
// that the server cannot accept, because the server may accept an access token instead.
func (c *clientCertificate) get(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	current := c.reload()
	if request.SupportsCertificate(current) != nil {
		return new(tls.Certificate), nil
	}
	return current, nil
}

// reload returns the pair in the files if it is valid, and otherwise the last valid pair.
func (c *clientCertificate) reload() *tls.Certificate {
	previous := c.lastValid.Load()
	files := Files{Cert: c.cert.current(), Key: c.key.current()}
	for _, name := range files.Names() {
		// Reading a pipe again could block, or consume the input of another program.
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return previous
		}
	}
	config, err := files.load()
	if err != nil {
		return previous
	}
	current := &config.Certificates[0]
	c.lastValid.CompareAndSwap(previous, current) // a slow handshake must not restore an older pair
	return current
}
