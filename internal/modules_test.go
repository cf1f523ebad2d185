package internal

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A program that imports the client inherits every requirement of the main module as a minimum
// version, so the libraries that only tests and tools need must stay in nested modules.
func TestMainModuleDoesNotRequireTestLibraries(t *testing.T) {
	goMod := readFile(t, "../go.mod")
	for _, library := range []string{
		"github.com/redis/go-redis", "github.com/jackc/", "modernc.org/", "github.com/mattn/go-sqlite3",
		"github.com/go-sql-driver/", "github.com/chromedp/", "github.com/hanwen/go-fuse",
		"honnef.co/go/tools", "golang.org/x/vuln",
	} {
		if strings.Contains(goMod, library) {
			t.Errorf("go.mod requires %s; move the code that imports it to a nested module", library)
		}
	}
}

// A toolchain line, or a go line with a later version, would make the go command download a
// toolchain on machines that can build the main module without one.
func TestModulesNeedNoNewerToolchain(t *testing.T) {
	goLine := regexp.MustCompile(`(?m)^go \S+`)
	want := goLine.FindString(readFile(t, "../go.mod"))
	for _, dir := range append(nestedModules(t), ".") {
		goMod := readFile(t, filepath.Join("..", dir, "go.mod"))
		if got := goLine.FindString(goMod); got != want {
			t.Errorf("%s/go.mod has %q, want %q", dir, got, want)
		}
		if strings.Contains(goMod, "\ntoolchain ") {
			t.Errorf("%s/go.mod has a toolchain line, want none", dir)
		}
	}
}

// nestedModules returns the directories of the nested modules, relative to the repository root.
func nestedModules(t *testing.T) []string {
	t.Helper()
	var dirs []string
	for _, top := range []string{"clients", "internal", "script"} {
		err := fs.WalkDir(os.DirFS(".."), top, func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if entry.Name() == "node_modules" {
				return fs.SkipDir
			}
			if entry.Name() == "go.mod" {
				dirs = append(dirs, filepath.Dir(path))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(dirs) == 0 {
		t.Fatal("found no nested module")
	}
	return dirs
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
