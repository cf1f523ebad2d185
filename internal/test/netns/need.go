package netns

import (
	"errors"
	"testing"

	"holdfast/internal/test/needs"
)

// Need skips the test under -short, or if the process lacks the privileges for namespaces. It
// reports a missing program with [needs.Missing].
func Need(t testing.TB) {
	t.Helper()
	needs.Packages(t, "iproute2", "nftables")
	err := Available()
	if errors.Is(err, ErrNotPermitted) {
		t.Skip(err)
	}
	if err != nil {
		needs.Missing(t, err.Error())
	}
}
