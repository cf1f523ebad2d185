package redisstore

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
)

// scriptEdit replaces text in the scripts that a test runs.
type scriptEdit struct {
	file     string // a file in lua, without its extension, that must contain old
	old, new string
}

// editing returns an argument for newScripts that applies the edits in order. Each edit applies
// wherever a script contains its text.
//
// editing panics if a file no longer contains the text of its edit, because the test would otherwise
// run the unchanged scripts and check nothing.
func editing(edits ...scriptEdit) func(source string) string {
	for _, e := range edits {
		text, err := fs.ReadFile(luaFiles, "lua/"+e.file+".lua")
		if err != nil {
			panic(err)
		}
		if !strings.Contains(string(text), e.old) {
			panic(fmt.Sprintf("a test replaces %q, but %s.lua does not contain that text", e.old, e.file))
		}
	}
	return func(source string) string {
		for _, e := range edits {
			source = strings.ReplaceAll(source, e.old, e.new)
		}
		return source
	}
}

// insertBefore returns an edit that inserts code in front of text.
func insertBefore(file, text, code string) scriptEdit { return scriptEdit{file, text, code + text} }

// tinyThresholds lowers the sizes at which the scripts change their method or split their work.
var tinyThresholds = editing(
	scriptEdit{"keys", "FEW = 64 ", "FEW = 1 "},
	scriptEdit{"extend", "PAGE = 1000\n", "PAGE = 1\n"},
	scriptEdit{"show", "MANY = 1000 ", "MANY = 1 "},
	scriptEdit{"term", "SHORTEN_BATCH = 500\n", "SHORTEN_BATCH = 1\n"},
	scriptEdit{"confirm", "age(1000) == 1000 ", "age(2) == 2 "},
	scriptEdit{"extend", "age(1000) == 1000 ", "age(2) == 2 "},
	scriptEdit{"list", "age(1000) == 1000 ", "age(2) == 2 "},
	scriptEdit{"lock", "age(1000) == 1000 ", "age(2) == 2 "},
	scriptEdit{"postpone", "age(1000) == 1000 ", "age(2) == 2 "},
	scriptEdit{"lock_limits", "age(1000) == 0", "age(2) == 0"},
	scriptEdit{"extend", "sweep(64)", "sweep(1)"},
	scriptEdit{"sweep", "sweep(64)", "sweep(1)"},
	scriptEdit{"queue", "chunk * 4, 256)", "chunk * 4, 2)"},
	scriptEdit{"keys", "'COUNT', 1000)", "'COUNT', 1)"},
	scriptEdit{"positions", "'COUNT', 1000)", "'COUNT', 1)"},
	scriptEdit{"postpone", "'COUNT', 500)", "'COUNT', 1)"},
)

func TestEditThatMatchesNothingPanics(t *testing.T) {
	defer func() {
		if message := fmt.Sprint(recover()); !strings.Contains(message, "list.lua") {
			t.Errorf("got the panic %q, want one that names list.lua", message)
		}
	}()
	editing(scriptEdit{"list", "FEW = 64 ", "FEW = 1 "}) // only keys.lua contains this text
}
