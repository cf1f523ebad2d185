//go:build linux

package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// secretContent matches an access token or a private key.
var secretContent = regexp.MustCompile(`\bhf_[\w-]{43}|(?m)^-----BEGIN [A-Z ]*PRIVATE KEY-----$`)

// maxSecretFile is the size in bytes above which a file, such as a binary, is not searched.
const maxSecretFile = 64 << 10

// checkSecretFiles fails the test if the block at line has left a secret that other users can read.
func (s *shell) checkSecretFiles(line int) {
	s.t.Helper()
	if paths := s.readableSecrets(); len(paths) > 0 {
		s.t.Fatalf("%s:%d: other users can read the secrets in %q, want mode 600, as after \"umask 077\"", s.path, line, paths)
	}
}

// readableSecrets returns the files that the page has written, that hold a secret, and that their
// group or everyone can read.
func (s *shell) readableSecrets() (paths []string) {
	s.t.Helper()
	for _, root := range []string{s.dir, s.home} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			exposed := false
			if err == nil {
				if entry.Name() == "node_modules" && entry.IsDir() {
					return fs.SkipDir
				}
				exposed, err = s.isReadableSecret(path)
			}
			if exposed {
				paths = append(paths, path)
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil // a running server has removed the file
			}
			return err
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	return paths
}

func (s *shell) isReadableSecret(path string) (bool, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return false, err
	}
	// A copy of the repository keeps its files' times. The margin allows for coarse timestamps.
	isCopy := info.ModTime().Before(s.started.Add(-time.Second))
	if isCopy || !info.Mode().IsRegular() || info.Mode()&0o044 == 0 || info.Size() > maxSecretFile {
		return false, nil
	}
	content, err := os.ReadFile(path)
	return secretContent.Match(content), err
}

func TestReadableSecretsAreFound(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	p, err := parsePage(`
    $ holdfast token new --auth-file auth.json a >first.token
    $ holdfast cert ca && cat certs/ca-key.pem >~/copied-key.pem
    $ umask 077

Text.

    $ holdfast token new --auth-file auth.json b >private.token

## Another section

    $ holdfast token new --auth-file auth.json c >later.token
`)
	if err != nil {
		t.Fatal(err)
	}
	s := newShell(t, "page.md")
	for _, b := range p.blocks {
		s.enterSection(b)
		for _, st := range b.steps() {
			s.run(st.line, st.command)
		}
	}
	var names []string
	for _, path := range s.readableSecrets() {
		names = append(names, filepath.Base(path))
	}
	if got, want := strings.Join(names, " "), "first.token later.token copied-key.pem"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
