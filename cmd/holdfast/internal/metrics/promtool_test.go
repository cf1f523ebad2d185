package metrics

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/internal/test/needs"
)

type object = map[string]any

// runPromtoolCases runs cases in the format of "promtool test rules". The rules of docs/alerts.yml
// are evaluated once per minute, which is Prometheus's default.
func runPromtoolCases(t *testing.T, cases []object) {
	t.Helper()
	promtool := needs.Program(t, "prometheus", "promtool")
	rules, err := filepath.Abs("../../../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	// JSON is valid YAML.
	text, err := json.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": "1m", "tests": cases})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "cases.yml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool test rules: %v\n%s", err, out)
	}
}
