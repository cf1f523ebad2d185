package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	logLine   = regexp.MustCompile(`[lL]og(?:ger)?\.(Info|Warn|Error)\("([^"]+)"(?: ?\+ ?\w+ ?\+ ?"([^"]*)")?`)
	logTable  = regexp.MustCompile(`(?s)\| Log message \| What to do \|\n.*?(?:\n\n|\z)`)
	firstCell = regexp.MustCompile(`(?m)^\| (.*?) \|`)
)

// The tables in docs/troubleshooting.md list only log messages that exist in the source, and they
// include every message that is logged as an error.
func TestLogLinesAreDocumented(t *testing.T) {
	levels := map[string]string{} // by the line, with "…" for its values
	for _, dir := range []string{"cmd/holdfast", "internal"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, entry os.DirEntry, err error) error {
			if err != nil || entry.IsDir() && slices.Contains([]string{"test", "bench"}, entry.Name()) {
				return filepath.SkipDir
			}
			if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return nil
			}
			text, err := os.ReadFile(path)
			for _, found := range logLine.FindAllStringSubmatch(string(text), -1) {
				line := found[2]
				if found[3] != "" {
					line += "…" + found[3]
				}
				levels[line] = found[1]
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	tables := logTable.FindAllString(readFile(t, "docs/troubleshooting.md"), -1)
	if len(tables) == 0 || len(levels) < 20 {
		t.Fatalf("got %d tables and %d log lines, want both", len(tables), len(levels))
	}
	documented := map[string]bool{}
	for _, cell := range firstCell.FindAllStringSubmatch(strings.Join(tables, "\n"), -1) {
		for _, span := range codeSpan.FindAllStringSubmatch(cell[1], -1) {
			shown := regexp.MustCompile("^" + strings.NewReplacer(" …", ".*", "…", ".*").Replace(regexp.QuoteMeta(span[1])) + "$")
			is := false
			for line := range levels {
				if shown.MatchString(line) {
					documented[line], is = true, true
				}
			}
			if !is {
				t.Errorf("docs/troubleshooting.md documents the log line %q, which does not exist", span[1])
			}
		}
	}
	for line, level := range levels {
		if level == "Error" && !documented[line] {
			t.Errorf("docs/troubleshooting.md does not say what to do about the error %q", line)
		}
	}
}
