package commands

import (
	"fmt"
	"testing"

	"holdfast"
)

// A bare "and 99980 more" would read as the number of locks that remain.
func TestForceWithPrefixSaysThatOmittedLocksWereReleased(t *testing.T) {
	released := make([]holdfast.Released, 100_000)
	for i := range released {
		released[i] = holdfast.Released{Key: fmt.Sprintf("p/%d", i), Version: 1, UID: podUID}
	}
	force := &Force{Prefix: "p/"}
	lines := onTerminalOfWidth(t, 80, func() error { return force.print(released) })
	if got, want := lines[len(lines)-1], "and 99980 more released"; got != want {
		t.Errorf("got the last line %q, want %q", got, want)
	}
}
