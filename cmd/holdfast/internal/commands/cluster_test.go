package commands

import (
	"testing"

	"holdfast"
	"holdfast/cmd/holdfast/internal/output"
)

// A lag of 0 would say that the node has everything.
func TestNodeThatIsAwayHasNoLag(t *testing.T) {
	for role, want := range map[holdfast.Role]string{holdfast.RoleFollower: "0", holdfast.RoleAway: "-"} {
		if got := formatLag(&output.Table{Human: true}, &holdfast.Node{Role: role}); got != want {
			t.Errorf("%s: got %q, want %q", role, got, want)
		}
	}
}
