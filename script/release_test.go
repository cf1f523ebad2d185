// Package script tests the scripts that version and check a release.
package script

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

func TestOldGoVersionCausesAWarning(t *testing.T) {
	for version, recommended := range map[string]string{
		"go1.25.12":           "1.26.12",
		"go1.26rc1":           "1.26.12",
		"go1.26.0":            "1.26.12",
		"go1.26.11":           "1.26.12",
		"go1.26.8-X:nodwarf5": "1.26.12",
		"go1.26.12":           "",
		"go1.26.13":           "",
		"go1.27rc1":           "1.27.5",
		"go1.27.4":            "1.27.5",
		"go1.27.5":            "",
		"go1.28.0":            "",
		"devel":               "",
	} {
		out, err := exec.Command("sh", "warn-old-go.sh", version).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", version, err, out)
		}
		if recommended == "" && len(out) > 0 {
			t.Errorf("%s: got %q, want no warning", version, out)
		}
		if recommended != "" && !strings.Contains(string(out), "Go "+recommended+" or later") {
			t.Errorf("%s: got %q, want a warning that recommends Go %s", version, out, recommended)
		}
	}
}

func TestBuildTargetsCheckTheGoVersion(t *testing.T) {
	for _, target := range []string{"build", "install", "release", "packages"} {
		out, err := runMake(t, "--dry-run", target, "GO=go1.26.3")
		if want := "sh script/warn-old-go.sh 'go1.26.3'"; err != nil || !strings.Contains(out, want) {
			t.Errorf("make %s: got %v\n%s\nwant the command %s", target, err, out, want)
		}
	}
}

// Under sudo, Go is usually not in PATH, and make install uses the binary of an earlier build.
func TestInstallWithoutGoChecksTheGoVersionOfTheBinary(t *testing.T) {
	makeProgram := needs.Program(t, "make", "make")
	clone := t.TempDir()
	const setup = `mkdir bin script path && cp "$0/Makefile" . && cp "$0/script/warn-old-go.sh" script && : >script/install.sh &&
		printf '#!/bin/sh\necho holdfast v1.6.0 go1.26.3 linux/amd64\n' >bin/holdfast && chmod +x bin/holdfast &&
		ln -s $(for name in sh awk cut; do command -v $name; done) path &&
		PATH=$PWD/path "$1" install VERSION=v1.6.0`
	source, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	install := exec.Command("sh", "-c", setup, source, makeProgram)
	install.Dir = clone
	out, err := install.CombinedOutput()
	if want := "this build used go1.26.3"; err != nil || !strings.Contains(string(out), want) {
		t.Errorf("got %v\n%s\nwant a warning with %q", err, out, want)
	}
}

func TestNoticesCoverTheLinkedModules(t *testing.T) {
	needs.Integration(t)
	out, err := exec.Command("sh", "notices.sh").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for text, want := range map[string]bool{
		"The Go standard library":                 true,
		"github.com/hashicorp/raft@":              true,
		"Mozilla Public License":                  true,
		"/NOTICE.txt":                             true,
		"internal/github.com/golang/gddo/LICENSE": true,  // code that a module has copied
		"pgregory.net/rapid":                      false, // only tests use it
	} {
		if got := strings.Contains(string(out), text); got != want {
			t.Errorf("the notices contain %q: got %t, want %t", text, got, want)
		}
	}
}

var analyze = flag.Bool("analyze", false, "let TestVulncheck analyze the whole program, as make test-vulncheck does")

func TestVulncheck(t *testing.T) {
	needs.Long(t)
	stopped := httptest.NewServer(http.NotFoundHandler())
	stopped.Close()
	// This server passes the HEAD request with which govulncheck recognizes a database. Like the
	// default database when the network is down, it fails only when its contents are requested.
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer failing.Close()

	for _, test := range []struct {
		name, database, want string
		wantFailure          bool
	}{
		{"closed port", stopped.URL, "is unreachable", true},
		{"failing server", failing.URL, "is unreachable", true},
		{"reachable vulnerability", databaseWith(t, "net/http", "Server.Serve"), "Vulnerability #1: GO-0000-0001", true},
		{"unreachable vulnerability", databaseWith(t, "net/smtp", "SendMail"), "No vulnerabilities found", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			if strings.HasPrefix(test.database, "file:") && !*analyze {
				t.Skip("the analysis is slow; run it with: make test-vulncheck")
			}
			out, err := runMake(t, "vulncheck", "VULNDB="+test.database, "PLATFORMS=linux/amd64")
			if (err != nil) != test.wantFailure || !strings.Contains(out, test.want) {
				t.Errorf("got %v\n%s\nwant %q, and a failure: %t", err, out, test.want, test.wantFailure)
			}
		})
	}
}

// databaseWith returns the URL of a local vulnerability database with one entry, which declares a
// symbol of the standard library vulnerable in every Go version.
func databaseWith(t *testing.T, pkg, symbol string) string {
	t.Helper()
	entry := fmt.Sprintf(`{
		"id": "GO-0000-0001",
		"modified": "2026-01-01T00:00:00Z",
		"summary": "Test entry",
		"affected": [{
			"package": {"name": "stdlib", "ecosystem": "Go"},
			"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}]}],
			"ecosystem_specific": {"imports": [{"path": %q, "symbols": [%q]}]}
		}],
		"database_specific": {"url": "GO-0000-0001.json"}
	}`, pkg, symbol)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "GO-0000-0001.json"), []byte(entry), 0o644); err != nil {
		t.Fatal(err)
	}
	return "file://" + dir
}

// runMake runs make in the repository root and returns its combined output.
func runMake(t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.Command(needs.Program(t, "make", "make"), args...)
	cmd.Dir = ".."
	out, err := cmd.CombinedOutput()
	return string(out), err
}
