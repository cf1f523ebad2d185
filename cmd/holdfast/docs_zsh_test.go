package main

import (
	"regexp"
	"strings"
	"testing"
)

var (
	quotedText = regexp.MustCompile(`'[^']*'|"[^"]*"`)

	// zshTraps matches unquoted words that work in bash, but not in zsh, the default shell of macOS.
	zshTraps = map[string]*regexp.Regexp{
		"expands =word to the path of a command": regexp.MustCompile(`\s=\w`),
		"rejects a pattern that matches no file": regexp.MustCompile(`\w[?\[]\w`),
		"does not split a variable into words":   regexp.MustCompile(`\s\$[a-z]+(\s|$)`),
	}
)

func TestDocumentedCommandsAreQuotedForZsh(t *testing.T) {
	check := func(where, command string) {
		for trap, pattern := range zshTraps {
			if pattern.MatchString(quotedText.ReplaceAllString(command, "''")) {
				t.Errorf("%s: zsh %s: %s", where, trap, command)
			}
		}
	}
	for _, p := range docsPages(t) {
		for _, b := range p.blocks {
			if b.hidden || !b.isSession() {
				continue
			}
			for _, s := range b.steps() {
				check(p.path, s.command)
			}
		}
	}
	for _, command := range visibleCommands(program(t)) {
		for line := range strings.Lines(command.Detail) {
			if strings.HasPrefix(line, "    ") {
				check(command.FullPath()+" --help", line)
			}
		}
	}
}
