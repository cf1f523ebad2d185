package serve

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"holdfast/internal/access/certs"
)

const (
	// expiryWarningInterval is the minimum time between warnings about the same certificate.
	expiryWarningInterval = 24 * time.Hour

	// expiryCheckInterval is how often the certificate files are checked.
	expiryCheckInterval = 10 * time.Minute
)

// certExpiries tracks when the server's certificates expire. It rereads the files on every check,
// because they may be replaced while the server runs.
type certExpiries struct {
	isCA map[string]bool // keyed by file; true for a CA bundle, false for a leaf certificate

	mu    sync.Mutex
	known map[string]certs.Expiry // keyed by file; the result of the last successful read
}

func (c *Command) certExpiries() *certExpiries {
	return &certExpiries{known: map[string]certs.Expiry{}, isCA: map[string]bool{
		string(c.TLSCert): false, string(c.TLSClientCA): true,
		string(c.PeerCert): false, string(c.PeerCA): true,
		string(c.JoinCert): false, string(c.JoinCA): true,
	}}
}

// read returns the expiry of each certificate file. For a file that cannot be read, it returns the
// previous result, because the server is still using those certificates.
func (e *certExpiries) read() map[string]certs.Expiry {
	e.mu.Lock()
	defer e.mu.Unlock()
	for file, isCA := range e.isCA {
		if expiry, err := certs.ExpiryOf(file, isCA); err == nil {
			e.known[file] = expiry
		}
	}
	return maps.Clone(e.known)
}

// warn logs expired and soon-to-expire certificates until ctx is done. It logs each one when it
// first notices it, again when it expires, and otherwise once a day.
func (e *certExpiries) warn(ctx context.Context, log *slog.Logger) {
	type warning struct {
		file    string
		at      time.Time
		expired bool
	}
	last := map[warning]time.Time{}
	for range every(ctx, expiryCheckInterval) {
		for file, expiry := range e.read() {
			now := warning{file, expiry.At, time.Until(expiry.At) <= 0}
			if time.Until(expiry.Renewal) > 0 || time.Since(last[now]) < expiryWarningInterval {
				continue
			}
			last[now] = time.Now()
			if now.expired {
				log.Error("a certificate has expired", "file", file, "at", expiry.At)
			} else {
				log.Warn("a certificate expires soon", "file", file, "at", expiry.At)
			}
		}
	}
}
