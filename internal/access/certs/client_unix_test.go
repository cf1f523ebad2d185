//go:build unix

package certs

import (
	"crypto/tls"
	"os"
	"path/filepath"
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

func TestClientFindsARenewalThroughDotDotAfterASymbolicLink(t *testing.T) {
	for _, test := range []struct{ name, workDir, prefix string }{
		{"link in the working directory", "current", "../../"},
		{"link in a relative name", ".", "current/../../"},
		{"link in an absolute name", "releases", "$APP/current/../../"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newMutualTLS(t, tls.RequireAndVerifyClientCert)
			if err := os.MkdirAll(filepath.Join(m.dir, "releases/42"), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink("releases/42", filepath.Join(m.dir, "current")); err != nil {
				t.Fatal(err)
			}
			t.Chdir(filepath.Join(m.dir, test.workDir))
			prefix := os.Expand(test.prefix, func(string) string { return m.dir })
			files := Files{Cert: prefix + "first.pem", Key: prefix + "first-key.pem", CA: prefix + "ca.pem"}
			client := must[*tls.Config](t)(Client(files))
			t.Chdir(t.TempDir())
			m.write("first", m.issue("renewed"))
			if got := m.presented(client); got != "renewed" {
				t.Errorf(`the client presented %q, want "renewed"`, got)
			}
		})
	}
}
