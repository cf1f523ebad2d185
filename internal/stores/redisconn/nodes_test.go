package redisconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	"holdfast/internal/access/certs"
)

// A cluster or a sentinel names nodes by address. Their certificates may be for the host of the URL.
func TestCertificatesOfNodesAtAddresses(t *testing.T) {
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authority.Cert)
	for name, test := range map[string]struct {
		host    string // in the certificate
		hosts   []string
		trusted *x509.CertPool
		ok      bool
	}{
		"for a host of the URL":           {"b.example", []string{"a.example", "b.example"}, trusted, true},
		"for the address":                 {"127.0.0.1", []string{"a.example"}, trusted, true},
		"for another host":                {"c.example", []string{"a.example", "b.example"}, trusted, false},
		"for another address":             {"127.0.0.2", []string{"a.example"}, trusted, false},
		"of an unknown authority":         {"a.example", []string{"a.example"}, x509.NewCertPool(), false},
		"of no authority of this machine": {"a.example", []string{"a.example"}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			pair, err := authority.New(certs.ForServer, "redis", []string{test.host}, time.Now(), time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
			if err != nil {
				t.Fatal(err)
			}
			listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{certificate}})
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			go func() {
				if conn, err := listener.Accept(); err == nil {
					conn.(*tls.Conn).Handshake()
					conn.Close()
				}
			}()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			conn, err := nodeDialer(test.hosts)(ctx, listener.Addr().String(), new(net.Dialer), &tls.Config{RootCAs: test.trusted})
			if (err == nil) != test.ok {
				t.Errorf("got %v, want a connection: %v", err, test.ok)
			}
			if conn != nil {
				conn.Close()
			}
		})
	}
}
