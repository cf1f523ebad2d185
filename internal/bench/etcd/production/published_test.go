package main

import (
	"os"
	"strings"
	"testing"
)

func TestManualShowsThePublishedResults(t *testing.T) {
	r, err := readResults("results.json")
	if err != nil {
		t.Fatal(err)
	}
	for name, parts := range map[string][]string{
		"benchmarks.md":  r.tables(),
		"benchmarks.svg": {r.chart()},
	} {
		text, err := os.ReadFile("../../../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range parts {
			if !strings.Contains(string(text), want) {
				t.Errorf("docs/%s differs from results.json; want it to contain\n%s", name, want)
			}
		}
	}
}
