package script

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"holdfast"
	"holdfast/internal/test/needs"
)

// The files that contain the version number, relative to the repository root.
const (
	versionFile = "VERSION"
	openAPIFile = "internal/http/api/openapi.yaml"
	pythonFile  = "clients/python/setup.py"
	npmFile     = "clients/typescript/package.json"
	npmLockFile = "clients/typescript/package-lock.json"
)

func TestCopiesOfTheVersionAgree(t *testing.T) {
	want := holdfast.ReleaseVersion()
	for place, got := range versionsIn(t, "..") {
		if got != want {
			t.Errorf("%s: got %q, want %q; run script/set-version.sh %s", place, got, want, want)
		}
	}
}

func TestSetVersionChangesOnlyTheVersion(t *testing.T) {
	files := []string{versionFile, openAPIFile, pythonFile, npmFile, npmLockFile, "script/set-version.sh"}
	root := copyFiles(t, files)
	setVersion := func(version string) (string, error) {
		out, err := exec.Command("sh", filepath.Join(root, "script/set-version.sh"), version).CombinedOutput()
		return string(out), err
	}

	if out, err := setVersion("v71.20.3"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, invalid := range []string{"", "1.2", "1.02.0", "1.2.0-rc1", "1.2.0/", "1.2.0\nx"} {
		if out, err := setVersion(invalid); err == nil || !strings.HasPrefix(out, "usage:") {
			t.Errorf("version %q: got %v and %q, want the usage", invalid, err, out)
		}
	}
	for place, got := range versionsIn(t, root) {
		if got != "71.20.3" {
			t.Errorf("%s: got %q, want 71.20.3", place, got)
		}
	}
	for _, name := range files {
		if strings.ReplaceAll(readFile(t, root, name), "71.20.3", holdfast.ReleaseVersion()) != readFile(t, "..", name) {
			t.Errorf("%s: something other than the version of Holdfast changed", name)
		}
	}
}

// The test follows a repository through two releases. At each step it prints the version of the
// binary, the .deb package and the .apk package, and checks that the .deb upgrades the previous one.
func TestEveryBuildUpgradesThePreviousOne(t *testing.T) {
	needs.Program(t, "git", "git")
	needs.Program(t, "dpkg", "dpkg")
	scripts, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-eu", "-c", `
commit() { git -c user.name=test -c user.email=test@localhost commit -q --all --allow-empty -m test; }
build() {
	binary=$(sh "$SCRIPTS/version.sh")
	deb=$(sh "$SCRIPTS/package-version.sh" "$binary")
	echo "$1: $binary $deb $(sh "$SCRIPTS/package-version.sh" "$binary" apk)"
	dpkg --compare-versions "$previous" lt "$deb" || echo "$deb does not upgrade $previous"
	previous=$deb
}
previous=0.0.99999+fffffff # a package from before 1.0
echo 1.0.0 >VERSION && touch file
build "without Git"
git init -q . && git add . && commit
build "first commit"
echo changed >file
build "uncommitted change"
commit && git tag v1.0.0
build "release"
for i in 3 4 5 6 7 8 9; do commit; done
build "ninth commit"
commit && git tag v7.0.0
build "unrelated tag"
echo 1.0.1 >VERSION && commit && git tag v1.0.1
build "next release"

mkdir archive && echo 1.1.0 >archive/VERSION
(cd archive && build "archive inside a repository")
commit
git clone -q --depth 1 "file://$PWD" shallow && cd shallow
echo "shallow clone: $(sh "$SCRIPTS/version.sh") $(sh "$SCRIPTS/package-version.sh" v1.0.1)"
! sh "$SCRIPTS/package-version.sh" "$(sh "$SCRIPTS/version.sh")"
`)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "SCRIPTS="+scripts)
	out, err := cmd.CombinedOutput()
	got := regexp.MustCompile(`g[0-9a-f]{7,}`).ReplaceAllString(string(out), "gHASH")
	want := `without Git: v1.0.0 1.0.0 1.0.0
first commit: v1.0.0+1.gHASH 1.0.0+1.gHASH 1.0.0_p1
uncommitted change: v1.0.0+1.gHASH.dirty 1.0.0+1.gHASH.dirty 1.0.0_p1
release: v1.0.0 1.0.0+2.gHASH 1.0.0_p2
ninth commit: v1.0.0+9.gHASH 1.0.0+9.gHASH 1.0.0_p9
unrelated tag: v1.0.0+10.gHASH 1.0.0+10.gHASH 1.0.0_p10
next release: v1.0.1 1.0.1+11.gHASH 1.0.1_p11
archive inside a repository: v1.1.0 1.1.0 1.1.0
shallow clone: v1.0.1+gHASH 1.0.1
this clone does not have all commits`
	if err != nil || !strings.HasPrefix(got, want) {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

// versionsIn returns each copy of the version number in the source tree at root, by its location.
func versionsIn(t *testing.T, root string) map[string]string {
	t.Helper()
	var openAPI struct{ Info struct{ Version string } }
	if err := yaml.Unmarshal([]byte(readFile(t, root, openAPIFile)), &openAPI); err != nil {
		t.Fatal(err)
	}
	var npm, npmLock struct {
		Version  string
		Packages map[string]struct{ Version string }
	}
	if err := json.Unmarshal([]byte(readFile(t, root, npmFile)), &npm); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(readFile(t, root, npmLockFile)), &npmLock); err != nil {
		t.Fatal(err)
	}
	_, python, _ := strings.Cut(readFile(t, root, pythonFile), "\nRELEASE = \"")
	python, _, _ = strings.Cut(python, `"`)
	return map[string]string{
		versionFile:                    strings.TrimSpace(readFile(t, root, versionFile)),
		openAPIFile:                    openAPI.Info.Version,
		pythonFile:                     python,
		npmFile:                        npm.Version,
		npmLockFile:                    npmLock.Version,
		npmLockFile + ", root package": npmLock.Packages[""].Version,
	}
}

// copyFiles copies files of the repository to a temporary directory, and returns that directory.
func copyFiles(t *testing.T, files []string) string {
	t.Helper()
	root := t.TempDir()
	for _, name := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(readFile(t, "..", name)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func readFile(t *testing.T, root, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
