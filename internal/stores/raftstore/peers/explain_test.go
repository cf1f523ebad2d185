package peers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/freeport"
)

// Either side may reject a certificate. The two sides then get errors of different types.
func TestExplainNamesCause(t *testing.T) {
	authority := func() certs.Pair {
		made, err := certs.NewCA("test", time.Now().Add(-time.Hour), 2*time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return made
	}
	ours, theirs := authority(), authority()
	config := func(by certs.Pair, exp time.Duration) *tls.Config {
		made, err := by.New(certs.ForPeer, "n", []string{"127.0.0.1"}, time.Now().Add(-time.Hour), exp)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(made.Cert, made.Key)
		if err != nil {
			t.Fatal(err)
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(ours.Cert)
		return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
	}
	for _, test := range []struct {
		name           string
		server, client *tls.Config
		want           string
	}{
		{"certificate of the other node expired", config(ours, time.Minute), config(ours, 2*time.Hour), "certificate of node n1 has expired"},
		{"own certificate expired", config(ours, 2*time.Hour), config(ours, time.Minute), "certificate of this node has expired"},
		{"other authority", config(theirs, 2*time.Hour), config(ours, 2*time.Hour), "does not trust"},
		{"own authority", config(ours, 2*time.Hour), config(theirs, 2*time.Hour), "rejects this node's certificate"},
	} {
		l, err := tls.Listen("tcp", "127.0.0.1:0", test.server)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if conn, err := l.Accept(); err == nil {
				io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()
		p := New(Options{Network: &TCP{TLS: func() *tls.Config { return test.client }}})
		_, err = p.Dial(t.Context(), ForRPC, Address("n1", l.Addr().String()))
		if l.Close(); err == nil {
			t.Errorf("%s: connected", test.name)
		} else if got := Explain("n1", err); !strings.Contains(got, test.want) {
			t.Errorf("%s: %s", test.name, got)
		}
	}
	_, err := New(Options{Network: &TCP{}}).Dial(t.Context(), ForRPC, Address("n1", freeport.Address(t)))
	if got := Explain("n1", err); !strings.Contains(got, "refuses connections") {
		t.Errorf("closed port: %s", got)
	}
	if got := Explain("n1", &net.OpError{Op: "dial", Err: context.DeadlineExceeded}); !strings.Contains(got, "firewall") {
		t.Errorf("no answer: %s", got)
	}
	if got := Explain("n1", errors.New("other")); !strings.Contains(got, "n1: other") {
		t.Errorf("another error: %s", got)
	}
}
