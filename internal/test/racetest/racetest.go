// Package racetest runs CPU-intensive tests without the race detector, which would make them about
// ten times slower.
package racetest

import (
	"os"
	"os/exec"
	"testing"
)

// Skip skips the test if the race detector is enabled. The package must also call RunWithout with a
// pattern that matches the test.
func Skip(t *testing.T) {
	t.Helper()
	if Enabled {
		t.Skip("a test binary without the race detector runs this test")
	}
}

// RunWithout runs the current package's tests that match pattern in a separate go test process
// without the race detector. It skips itself if the race detector is already off, because those
// tests then run normally.
func RunWithout(t *testing.T, pattern string, flags ...string) {
	t.Helper()
	if !Enabled {
		t.Skip("this test binary has no race detector")
	}
	args := append([]string{"test", "-race=false", "-vet=off", "-count=1", "-timeout=15m", "-run=" + pattern, "."}, flags...)
	cmd := exec.Command("go", args...)
	// Disable cgo as in the build of the holdfast binary, so that both builds share cached
	// packages.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
