//go:build unix

package certs

import (
	"crypto/tls"
	"os"
	"syscall"
	"testing"
)

func TestClientReadsAKeyFromAPipeOnlyOnce(t *testing.T) {
	m := newMutualTLS(t, tls.RequireAndVerifyClientCert)
	key := must[[]byte](t)(os.ReadFile(m.client.Key))
	m.client.Key += ".pipe"
	if err := syscall.Mkfifo(m.client.Key, 0o600); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(m.client.Key, key, 0o600) }()
	client := must[*tls.Config](t)(Client(m.client))
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	if got := m.presented(client); got != "first" {
		t.Errorf(`the client presented %q, want "first"`, got)
	}
}
