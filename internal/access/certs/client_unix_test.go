//go:build unix

package certs

import (
	"crypto/tls"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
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

// The Python client is tested with the same layouts.
func TestClientFindsARenewalInEveryPathLayout(t *testing.T) {
	var layouts struct {
		Directories []string
		Links       map[string]string
		Cases       []struct {
			Name, Start, Path, Renewed string
			NoPWD                      bool
			Relink                     map[string]string
			Prune                      []string
		}
	}
	if err := json.Unmarshal(must[[]byte](t)(os.ReadFile("testdata/layouts.json")), &layouts); err != nil {
		t.Fatal(err)
	}
	for _, test := range layouts.Cases {
		t.Run(test.Name, func(t *testing.T) {
			m := newMutualTLS(t, tls.RequireAndVerifyClientCert)
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			expand := strings.NewReplacer("$APP", m.dir).Replace
			link := func(links map[string]string) {
				for name, target := range links {
					check(os.RemoveAll(filepath.Join(m.dir, name)))
					check(os.Symlink(expand(target), filepath.Join(m.dir, name)))
				}
			}
			for _, dir := range layouts.Directories {
				check(os.MkdirAll(filepath.Join(m.dir, dir), 0o700))
			}
			link(layouts.Links)
			t.Chdir(filepath.Join(m.dir, test.Start))
			if test.NoPWD {
				t.Setenv("PWD", "")
			}
			files := Files{Cert: expand(test.Path) + "/app.pem", Key: expand(test.Path) + "/app-key.pem", CA: m.client.CA}
			check(os.Rename(m.client.Cert, files.Cert))
			check(os.Rename(m.client.Key, files.Key))
			client := must[*tls.Config](t)(Client(files))

			t.Chdir(t.TempDir())
			link(test.Relink)
			for _, dir := range test.Prune {
				check(os.RemoveAll(filepath.Join(m.dir, dir)))
			}
			m.write(test.Renewed+"/app", m.issue("renewed"))
			if got := m.presented(client); got != "renewed" {
				t.Errorf(`the client presented %q, want "renewed"`, got)
			}
		})
	}
}
