package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/netns"
)

// This test checks no speed. The script succeeds only if every route completes pairs, both before
// and after the power loss.
func TestScriptMeasuresEveryRoute(t *testing.T) {
	netns.Need(t)
	needs.Program(t, "haproxy", "haproxy")
	saved := filepath.Join(t.TempDir(), "results.json")
	out, err := exec.CommandContext(t.Context(), "../../../../script/bench-production.sh",
		"--rounds=1", "--duration=50ms", "--warmup=0s", "--clients=2", "--fleet=3", "--holders=3", "--ttl=3s", "--save="+saved).CombinedOutput()
	t.Logf("output:\n%s", out)
	if err != nil {
		t.Fatal(err)
	}
	r, err := readResults(saved)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range compared {
		loads, pauses := r[name].Loads, r[name].pauses()
		// Losing the leader costs an election timeout, and a busy machine can only add to that.
		if len(loads) != 3 || len(pauses) != powerLossClients || slices.Max(pauses) < 0.1 {
			t.Errorf("%s: got the loads %v and the pauses %v, want 3 loads and %d clients that paused", name, loads, pauses, powerLossClients)
		}
	}
	for _, name := range comparedFleets {
		if loads := r[name].Fleet; len(loads) != 2 {
			t.Errorf("%s: got the fleet loads %v, want 2", name, loads)
		}
	}
	for _, name := range comparedShared {
		if loads := r[name].Loads; len(loads) != 2 {
			t.Errorf("%s: got the loads %v, want 2", name, loads)
		}
	}
	for _, name := range comparedHolders {
		// Three servers need more memory than this, but three shells that started them would not.
		if f := r[name].Holders; len(f) != 1 || f[0].Memory < 20e6 {
			t.Errorf("%s: got the footprints %+v, want one of at least 20 MB", name, f)
		}
	}
	for _, table := range r.tables() {
		if !strings.Contains(string(out), table) {
			t.Errorf("the output lacks this table of the saved results:\n%s", table)
		}
	}
}
