//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// The page shows a cluster. This test changes its commands as it tells the owner of a single server to.
func TestDocumentedRotationOnASingleServer(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	const name = "docs/rotate-secrets.md"
	p, err := parsePage(strings.NewReplacer("n{1,2,3}", "n1", "in api peers", "in api").Replace(readFile(t, name)))
	if err != nil {
		t.Fatal(err)
	}
	p.path = name
	for _, b := range p.blocks {
		if b.hidden {
			continue
		}
		// The check of the old peer certificate is the last command of its block.
		if i := slices.IndexFunc(b.text, func(line string) bool { return strings.Contains(line, "old/peer") }); i >= 0 {
			b.text = b.text[:i-1]
		}
		b.text = slices.DeleteFunc(b.text, func(line string) bool {
			return strings.Contains(line, "peers") || strings.Contains(line, ":7000")
		})
		b.text = slices.Compact(b.text) // only one server responds
	}
	p.blocks = slices.Insert(p.blocks, 0, &block{hidden: true, text: []string{"machines=1"}})
	testPage(t, name, p)
}
