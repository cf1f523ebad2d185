package main

import (
	"os"
	"strings"
	"testing"
)

func TestVersionComesFromTheVersionFile(t *testing.T) {
	file, err := os.ReadFile("../../VERSION")
	if err != nil {
		t.Fatal(err)
	}
	got, _, _ := strings.Cut(buildVersion(), "+")
	if want := "v" + strings.TrimSpace(string(file)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestVersionNamesTheCommitThatGoRecorded(t *testing.T) {
	for module, want := range map[string]string{
		"":                                   "v1.2.0",
		"(devel)":                            "v1.2.0",
		"v1.2.0":                             "v1.2.0",
		"v1.2.0+dirty":                       "v1.2.0+dirty",
		"v0.0.0-20260301020000-0123456789ab": "v1.2.0+20260301020000.g0123456789ab",
		"v1.2.1-0.20260301020000-0123456789ab+dirty": "v1.2.0+20260301020000.g0123456789ab.dirty",
	} {
		if got := versionWithCommit("1.2.0", module); got != want {
			t.Errorf("module version %q: got %s, want %s", module, got, want)
		}
	}
}
