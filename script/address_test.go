package script

import (
	"encoding/json"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestSetAddressRenamesTheModuleAndLinksThePackages(t *testing.T) {
	if !strings.HasPrefix(readFile(t, "..", "go.mod"), "module holdfast\n") {
		t.Skip("the module already has its public address")
	}
	const module = "example.com/Team/locks"
	const address = "https://" + module
	const manual = "cmd/holdfast/testdata/manual/"
	wants := map[string][]string{
		"go.mod":                        {"module " + module + "\n"},
		"clients/scenarios/go.mod":      {"module " + module + "/clients", "replace " + module + " =>", "\t" + module + " v0"},
		"clients/scenarios/suspend.go":  {"sinceBoot " + module + "/client/"},
		"script/version_test.go":        {`"` + module + `"`, `"` + module + `/internal/test/needs"`},
		"docs/go.md":                    {"go get " + module + "/client", "-replace " + module + "="},
		"docs/install.md":               {"\n## Install with Go\n", "`go install " + module + "/cmd/holdfast@latest`"},
		"docs/archives-and-git-urls.md": {"(install.md#install-with-go)", "-replace " + module + "="},
		manual + "go/create-app.sh":     {`"` + module + `/client"`},

		"clients/python/README.md":      {"(" + address + "/blob/HEAD/docs/python.md)"},
		"clients/python/pyproject.toml": {`Homepage = "` + address + `"`},
		"clients/typescript/README.md":  {"(" + address + "/blob/HEAD/docs/typescript.md)"},
		npmFile:                         {`"git+` + address + `.git"`},
		"deploy/packages/nfpm.yaml":     {"\nhomepage: " + address + "\n"},

		// These strings resemble import paths, but changing them would break upgrades.
		"internal/stores/raftstore/peers/handshake.go": {`= "holdfast/1"`},
		"internal/stores/redisstore/store.go":          {`DefaultPrefix = "holdfast"`},
	}
	root := copyFiles(t, append(slices.Collect(maps.Keys(wants)), "script/set-address.sh"))
	setAddress := func(address string) (string, error) {
		cmd := exec.Command("sh", "script/set-address.sh", address)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		return string(out), err
	}

	for _, invalid := range []string{
		"", module, "https://example.com", "https://example.com:8443/locks", "git@example.com:team/locks.git",
		address + "#readme", address + "/..", address + "\nx",
	} {
		out, err := setAddress(invalid)
		if err == nil || !strings.HasPrefix(out, "usage:") {
			t.Fatalf("address %q: got %v and %q, want the usage", invalid, err, out)
		}
	}
	out, err := setAddress(address + ".git")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	out, err = setAddress("https://example.org/other")
	if err == nil || !strings.Contains(out, "Run the script once") {
		t.Errorf("second run: got %v and %q, want it to be rejected", err, out)
	}

	for name, pieces := range wants {
		text := readFile(t, root, name)
		for _, want := range pieces {
			if !strings.Contains(text, want) {
				t.Errorf("%s: got\n%s\nwant it to contain %q", name, text, want)
			}
		}
	}
	if text := readFile(t, root, npmFile); !json.Valid([]byte(text)) {
		t.Errorf("%s: got\n%s\nwant valid JSON", npmFile, text)
	}
}
