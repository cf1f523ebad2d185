package main

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// Cloud Run and Kubernetes speak HTTP/2 without TLS to some services. Their probes must not restart a server that is full.
func TestCurlProbesAFullServerOverHTTP2(t *testing.T) {
	t.Parallel()
	curl := needs.Program(t, "curl", "curl")
	address := freeport.Address(t)
	_, port, _ := net.SplitHostPort(address)
	startLogging(t, nil, "holdfast", "serve", "-N", "-H", "127.0.0.1", "-p", port, "--max-connections", "1")
	only, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer only.Close()
	if _, err := only.Write([]byte("GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := only.Read(make([]byte, 1000)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ protocol, path, want string }{
		{"--http2-prior-knowledge", "/healthz", "2 200"},
		{"--http2-prior-knowledge", "/readyz", "2 200"},
		{"--http2-prior-knowledge", "/locks", "2 429"},
		{"--http2", "/healthz", "1.1 200"}, // asks for an upgrade, which the server need not accept
		{"--http2", "/locks", "1.1 429"},
	} {
		out, err := exec.Command(curl, "--noproxy", "*", "-sS", test.protocol, "-o", "/dev/null", "-w", "%{http_version} %{http_code}",
			"http://"+address+test.path).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != test.want {
			t.Errorf("curl %s %s: %v, %q; want %q", test.protocol, test.path, err, got, test.want)
		}
	}
}
