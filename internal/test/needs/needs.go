// Package needs assigns tests to the tiers that internal/test/TESTING.md describes.
//
// make test runs go test -short, which skips every test that calls [Integration], [Long],
// [Release], [Program] or [Packages]. Plain go test runs those tests too, but skips the ones whose
// programs are not installed. make test-merge and make test-all set HOLDFAST_TEST_ALL, which makes a
// missing program a failure. make test-merge also sets HOLDFAST_TEST_QUICK, which keeps random tests
// short and skips those that call [Release].
package needs

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// short reports whether go test runs with -short. The tests of this package replace it.
var short = testing.Short

// All reports whether every test has to run.
func All() bool { return os.Getenv("HOLDFAST_TEST_ALL") != "" }

// Quick reports whether the tests are part of make test-merge, which leaves the longer random runs
// to make test-all.
func Quick() bool { return os.Getenv("HOLDFAST_TEST_QUICK") != "" }

// Integration skips the test under -short, because it runs real processes or clusters on the real
// clock.
func Integration(t testing.TB) {
	t.Helper()
	if short() {
		t.Skip("skipped with -short: this is an integration test")
	}
}

// Long skips the test under -short, because it takes several seconds.
func Long(t testing.TB) {
	t.Helper()
	if short() {
		t.Skip("skipped with -short: this test takes long")
	}
}

// Release skips the test under -short and in make test-merge, because it is too slow to run for
// every change. make test-all runs it before a release.
func Release(t testing.TB) {
	t.Helper()
	if short() || Quick() {
		t.Skip("skipped with -short and in make test-merge: make test-all runs this slow test")
	}
}

// Program returns the path of the first installed command among commands. If none is installed, it
// calls [Missing]. The debian argument names the Debian package that provides the command. Program
// skips the test under -short.
func Program(t testing.TB, debian string, commands ...string) string {
	t.Helper()
	Packages(t, debian)
	for _, command := range commands {
		if path, err := exec.LookPath(command); err == nil {
			return path
		}
	}
	Missing(t, "this test needs "+commands[0]+"; install it with: apt-get install "+debian)
	return ""
}

// Packages skips the test under -short, because it needs these Debian packages. It does not check
// that they are installed.
func Packages(t testing.TB, debian ...string) {
	t.Helper()
	if short() {
		t.Skip("skipped with -short: this test needs " + strings.Join(debian, ", "))
	}
}

// Missing ends a test that lacks a program or a permission. The test fails if [All] is true, and
// is skipped otherwise.
func Missing(t testing.TB, message string) {
	t.Helper()
	if All() {
		t.Fatal(message)
	}
	t.Skip(message)
}

// Cases returns how many random cases a test should try. It returns the second argument under make
// test-all, and the first argument otherwise.
func Cases(few, all int) int {
	if All() && !Quick() {
		return all
	}
	return few
}

// Seed returns the seed for a test's random input, and logs it. If the environment variable
// RAPID_SEED is set, Seed uses its value, and otherwise it picks a random seed. The test targets of
// the Makefile set that variable, which also seeds the property tests.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("RAPID_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("RAPID_SEED: %v", err)
		}
	}
	t.Logf("RAPID_SEED=%d", seed)
	return seed
}
