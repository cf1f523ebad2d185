package certs

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"runtime"
	"strings"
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
	c := &clientCertificate{files: Files{Cert: absolute(f.Cert), Key: absolute(f.Key)}}
	c.lastValid.Store(&config.Certificates[0])
	config.GetClientCertificate = c.get
	return config, nil
}

// absolute returns a name for the file that stays valid if the program changes its directory, or
// if a deployment deletes that directory.
func absolute(name string) string {
	if runtime.GOOS == "windows" {
		// Windows resolves ".." as text, and a name can be relative to a drive.
		full, err := filepath.Abs(name)
		if err != nil {
			return name
		}
		return full
	}
	if !filepath.IsAbs(name) {
		dir, err := os.Getwd()
		if err != nil {
			return name
		}
		name = dir + "/" + name
	}
	return resolveDotDot(name)
}

// resolveDotDot removes each ".." from an absolute name, because the directory in front of it may be
// deleted later. It follows a symbolic link only if ".." leaves that link. All other links stay in
// the name, because a deployment or a renewal may replace them.
func resolveDotDot(name string) string {
	for range 255 { // links can form a cycle
		before, after, found := strings.Cut(name, "/../")
		if !found {
			break
		}
		dir := filepath.Clean("/" + before)
		target, err := os.Readlink(dir)
		switch {
		case err != nil:
			name = filepath.Dir(dir) + "/" + after
		case filepath.IsAbs(target):
			name = target + "/../" + after
		default:
			name = filepath.Dir(dir) + "/" + target + "/../" + after
		}
	}
	return name
}

// clientCertificate provides a client's current certificate. It is safe for concurrent use.
type clientCertificate struct {
	files     Files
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
	for _, name := range c.files.Names() {
		// Reading a pipe again could block, or consume the input of another program.
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return previous
		}
	}
	config, err := c.files.load()
	if err != nil {
		return previous
	}
	current := &config.Certificates[0]
	c.lastValid.CompareAndSwap(previous, current) // a slow handshake must not restore an older pair
	return current
}
