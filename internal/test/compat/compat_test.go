// Package compat checks that the public names of the previous release still exist. It reads them
// from the binary, or from documents that other tests compare with the code.
package compat

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	previous = flag.String("previous", "", "a checkout of the previous release, with its binary in bin")
	program  = flag.String("program", "", "the binary of this checkout")
)

// release locates the source tree and the binary of one version.
type release struct{ source, program string }

// names is a set of public names. Each includes its context, as in "holdfast-run --key".
type names map[string]bool

func TestPublicNamesRemain(t *testing.T) {
	if *previous == "" {
		t.Skip("this test needs the previous release; run it with: make test-upgrade")
	}
	before := release{*previous, filepath.Join(*previous, "bin", "holdfast")}
	after := release{"../../..", *program}
	for _, kind := range []struct {
		name string
		list func(*testing.T, release) names
		// The examples show that the list function still understands its input.
		examples []string
	}{
		{"command line", commandLine, []string{"holdfast-run -k", "holdfast-token-new --grant", "holdfast-serve DATA_DIR", "holdfast-run HOLDFAST_UID"}},
		{"JSON output", jsonOutput, []string{"oldest_waiter"}},
		{"HTTP API", httpAPI, []string{"/lock post requestBody application/json keys mode =shared", "/jobs get prefix", "Event type =granted"}},
		{"metrics", metrics, []string{"gauge holdfast_ready", "holdfast_store_info{store}"}},
		{"alerts", alerts, []string{"HoldfastMajorityLost"}},
	} {
		t.Run(kind.name, func(t *testing.T) {
			want, got := kind.list(t, before), kind.list(t, after)
			for _, example := range kind.examples {
				if !want[example] {
					t.Errorf("the names of the previous release lack %q", example)
				}
			}
			for _, name := range slices.Sorted(maps.Keys(want)) {
				if !got[name] {
					t.Errorf("%q has disappeared", name)
				}
			}
			t.Logf("%d names before, %d now", len(want), len(got))
		})
	}
}

// commandLine lists the commands, flags and variables in the man pages that the binary generates.
func commandLine(t *testing.T, r release) names {
	dir := t.TempDir()
	if out, err := exec.Command(r.program, "man", dir).CombinedOutput(); err != nil {
		t.Fatalf("%s man: %v: %s", r.program, err, out)
	}
	found := names{}
	for _, page := range glob(t, dir, "*.1") {
		command := strings.TrimSuffix(filepath.Base(page), ".1")
		found[command] = true
		text := strings.ReplaceAll(read(t, page), `\-`, "-")
		found.addMatches(text, `\\fB(-[\w-]+)\\fR`, command+" $1") // only a flag's definition is bold
		found.addMatches(text, `\[([A-Z_]+)\]\n`, command+" $1")
		found.addMatches(text, `HOLDFAST_\w+`, command+" $0")
	}
	return found
}

// jsonOutput lists the fields that commands print with --json, apart from those of the HTTP API.
func jsonOutput(t *testing.T, r release) names {
	found := names{}
	for _, file := range glob(t, r.source, "cmd/holdfast/internal/commands/*.go") {
		if !strings.HasSuffix(file, "_test.go") {
			found.addMatches(read(t, file), `json:"(\w+)`, "$1")
		}
	}
	return found
}

// metrics lists the metrics with their types and labels.
func metrics(t *testing.T, r release) names {
	found := names{}
	for row := range strings.Lines(read(t, r.source, "docs/metrics.md")) {
		if !strings.HasPrefix(row, "| `holdfast_") {
			continue
		}
		cells := strings.Split(row, "|")
		name, kind, labels := strings.Trim(cells[1], " `"), strings.TrimSpace(cells[2]), cells[3]
		found[kind+" "+name] = true
		found.addMatches(labels, `\w+`, name+"{$0}")
	}
	return found
}

func alerts(t *testing.T, r release) names {
	found := names{}
	found.addMatches(read(t, r.source, "docs/alerts.yml"), `- alert: (\w+)`, "$1")
	return found
}

// addMatches adds a name for each match of pattern in text. The template is expanded as in
// [regexp.Regexp.Expand].
func (n names) addMatches(text, pattern, template string) {
	expression := regexp.MustCompile(pattern)
	for _, match := range expression.FindAllStringSubmatchIndex(text, -1) {
		n[string(expression.ExpandString(nil, template, text, match))] = true
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil {
		t.Fatal(err)
	}
	return files
}
