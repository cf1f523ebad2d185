package rpc

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
)

// errHandshakeTimeout wraps a net.Error that is a timeout, like the error of net/http.
var errHandshakeTimeout = fmt.Errorf("TLS handshake: %w", os.ErrDeadlineExceeded)

// useTLS makes the HTTP/1.1 transport t use config, which may be nil.
//
// The program may share config with other transports or servers, to which net/http adds "h2" at any
// time. A proxy would then choose HTTP/2, which t does not speak. Each connection therefore gets its
// own copy without "h2". A single copy would miss later changes, such as a new certificate.
func (c *Caller) useTLS(t *http.Transport, config *tls.Config) {
	t.TLSClientConfig = config // net/http itself uses it in a proxy's tunnel
	if c.options.TLS == nil {
		return // the program has no config to share
	}
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		plain, err := t.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		own := config.Clone()
		own.NextProtos = slices.DeleteFunc(slices.Clone(own.NextProtos), func(p string) bool { return p == "h2" })
		if own.ServerName == "" {
			own.ServerName, _, _ = net.SplitHostPort(address)
		}
		ctx, cancel := context.WithTimeout(ctx, responseTimeout)
		defer cancel()
		conn := tls.Client(plain, own)
		if err := conn.HandshakeContext(ctx); err != nil {
			plain.Close()
			if ctx.Err() == context.DeadlineExceeded {
				return nil, errHandshakeTimeout
			}
			return nil, err
		}
		return conn, nil
	}
}
