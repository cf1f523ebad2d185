package redisconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
)

// nodeDialer returns a TLS dial function for servers whose addresses come from Redis itself:
// cluster nodes, sentinels, and the primary that the sentinels report.
//
// By default these servers announce IP addresses, whereas their certificates contain host names.
// When the function dials an IP address, it therefore also accepts a certificate for any host name
// in the Redis URL. The hosts argument lists those names.
func nodeDialer(hosts []string) func(context.Context, string, *net.Dialer, *tls.Config) (net.Conn, error) {
	return func(ctx context.Context, address string, dialer *net.Dialer, config *tls.Config) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		if _, err := netip.ParseAddr(host); err == nil && !config.InsecureSkipVerify {
			config = config.Clone()
			config.ServerName = hosts[0] // SNI, for a server that has several certificates
			config.InsecureSkipVerify = true
			config.VerifyConnection = func(state tls.ConnectionState) error {
				return verify(state.PeerCertificates, config.RootCAs, append([]string{host}, hosts...))
			}
		}
		return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, "tcp", address)
	}
}

// verify checks that chain is trusted and that its leaf certificate is valid for one of hosts.
func verify(chain []*x509.Certificate, roots *x509.CertPool, hosts []string) (err error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	for _, host := range hosts {
		options.DNSName = host
		if _, err = chain[0].Verify(options); err == nil {
			return nil
		}
	}
	return err
}
