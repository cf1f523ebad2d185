package internal

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestLayersImportInOneDirection checks that each package imports only from its own layer and from
// the layers before it in the list, as README.md describes.
func TestLayersImportInOneDirection(t *testing.T) {
	layers := []string{"platform", "wire", "locks", "access", "stores", "http", "redis", "bench", "test"}
	forbidden := map[string]string{"http": "redis", "redis": "http"} // the front ends do not use each other

	module := regexp.MustCompile(`(?m)^module (\S+)`).FindStringSubmatch(readFile(t, "../go.mod"))
	if module == nil {
		t.Fatal("go.mod has no module line")
	}
	prefix := module[1] + "/internal/"

	files, imports := 0, 0
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.Name() == "testdata" {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}

		files++
		layer := layerOf(filepath.ToSlash(path))
		position := slices.Index(layers, layer)
		if position < 0 {
			t.Errorf("%s is in a layer that README.md does not have", path)
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			inside, ours := strings.CutPrefix(imported, prefix)
			if !ours {
				continue
			}
			imports++
			if inside == "test/netns" && strings.HasPrefix(filepath.ToSlash(path), "bench/etcd/") {
				continue // this nested module is not part of the binary
			}
			other := layerOf(inside)
			if slices.Index(layers, other) > position || forbidden[layer] == other {
				t.Errorf("%s imports %s: %s may not use %s", path, imported, layer, other)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if files < 100 {
		t.Errorf("only %d files were found", files)
	}
	if imports == 0 {
		t.Errorf("no import starts with %s, so nothing was checked", prefix)
	}
}

// layerOf returns the first directory of path, which is relative to internal.
func layerOf(path string) string {
	layer, _, _ := strings.Cut(path, "/")
	return layer
}
