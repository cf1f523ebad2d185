package redisstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/access/certs"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/redistest"
)

// tlsFor returns the arguments that make Redis also listen on a TLS port with a certificate for
// localhost, and the path of the CA certificate.
func tlsFor(t *testing.T) (args []string, authority string) {
	t.Helper()
	issuer, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := issuer.New(certs.ForServer, "redis", []string{"localhost"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	authority, cert, key := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := errors.Join(os.WriteFile(authority, issuer.Cert, 0o600), os.WriteFile(cert, pair.Cert, 0o600), os.WriteFile(key, pair.Key, 0o600)); err != nil {
		t.Fatal(err)
	}
	return []string{"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", authority, "--tls-auth-clients", "no"}, authority
}

// startTLS starts a server that also uses TLS, and returns its TLS port.
func startTLS(t *testing.T, server *redistest.Server, args ...string) int {
	t.Helper()
	port := freeport.Port(t)
	server.Args(append(args, "--tls-port", fmt.Sprint(port))...)
	server.Start()
	return port
}

// The nodes of a cluster know each other by address, and the certificate is for the host of the URL.
func TestClusterOverTLS(t *testing.T) {
	args, authority := tlsFor(t)
	node := redistest.New(t, args...)
	port := startTLS(t, node, "--cluster-enabled", "yes", "--cluster-port", fmt.Sprint(freeport.Port(t)), "--tls-cluster", "yes",
		"--cluster-announce-ip", node.Host)
	node.Do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	redistest.Eventually(t, "the cluster is there", func() bool { return node.Do("CLUSTER", "INFO")[:16] == "cluster_state:ok" })
	wantWorking(t, fmt.Sprintf("rediss+cluster://localhost:%d?cacert=%s", port, authority))
}

// Sentinels over TLS, with a separate password.
func TestSentinelsOverTLS(t *testing.T) {
	args, authority := tlsFor(t)
	primary := redistest.New(t, args...)
	sentinel := redistest.NewSentinel(t, &redistest.Server{Host: primary.Host, Port: startTLS(t, primary)}, 1)
	port := startTLS(t, sentinel, append(args, "--tls-replication", "yes", "--requirepass", "secret")...)
	wantWorking(t, fmt.Sprintf("rediss+sentinel://localhost:%d/main?cacert=%s&sentinel_password=secret", port, authority))
}

func TestTLSErrorsSayWhatToChange(t *testing.T) {
	t.Parallel()
	args, ca := tlsFor(t)
	server := redistest.New(t, args...)
	port := startTLS(t, server)
	mutualPort := startTLS(t, redistest.New(t, args...), "--tls-auth-clients", "yes")
	for _, test := range []struct{ name, url, want string }{
		{"plain to a TLS port", fmt.Sprintf("redis://localhost:%d", port), "with rediss:// instead of redis://"},
		{"plain to a TLS cluster", fmt.Sprintf("redis+cluster://localhost:%d", port), "with rediss:// instead of redis://"},
		{"plain to a TLS sentinel", fmt.Sprintf("redis+sentinel://localhost:%d/main", port), "with rediss:// instead of redis://"},
		{"TLS to a plain port", "rediss://" + server.Addr(), "with redis:// instead of rediss://"},
		{"unknown CA", fmt.Sprintf("rediss://localhost:%d", port), "add cacert=FILE"},
		{"unknown CA of a cluster", fmt.Sprintf("rediss+cluster://localhost:%d", port), "add cacert=FILE"},
		{"wrong host", fmt.Sprintf("rediss://127.0.0.1:%d?cacert=%s", port, ca), "use a host name from the certificate"},
		{"no client certificate", fmt.Sprintf("rediss://localhost:%d?cacert=%s", mutualPort, ca), "add cert=FILE&key=FILE"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			wantMessage(t, test.url, test.want)
		})
	}
}
