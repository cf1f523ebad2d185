package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	quotedText = regexp.MustCompile(`'[^']*'|"[^"]*"`)

	// zshTraps matches unquoted words that work in bash, but not in zsh, the default shell of macOS.
	zshTraps = map[string]*regexp.Regexp{
		"expands =word to the path of a command": regexp.MustCompile(`(^|\s)=\w`),
		"rejects a pattern that matches no file": regexp.MustCompile(`\w[?\[]\w`),
		"does not split a variable into words":   regexp.MustCompile(`\s\$[a-z]+(\s|$)`),
	}

	// shellWords matches the text that looksLikeCommand misses but that readers also paste into a
	// shell: flags, a --grant value, a client's installation, and a holdfast command within a line.
	shellWords = regexp.MustCompile(`^\s*(--?[a-zA-Z]|=\w|pip )|\bholdfast [a-z]`)
)

// zshFaults describes each trap that the command contains.
func zshFaults(command string) (faults []string) {
	for trap, pattern := range zshTraps {
		if pattern.MatchString(quotedText.ReplaceAllString(command, "''")) {
			faults = append(faults, "zsh "+trap+": "+command)
		}
	}
	return faults
}

// commandsToCopy returns the commands and parts of commands that the page shows in shell sessions,
// text blocks and inline code. The argument text is the page's source.
func commandsToCopy(p *page, text string) (commands []string) {
	var candidates []string
	for _, b := range p.blocks {
		switch {
		case b.hidden:
		case b.isSession():
			for _, s := range b.steps() {
				commands = append(commands, s.command)
			}
		case b.info == "" || b.info == "text":
			candidates = append(candidates, b.text...)
		}
	}
	for _, candidate := range append(candidates, inlineCode(text)...) {
		if looksLikeCommand.MatchString(candidate) || shellWords.MatchString(candidate) {
			commands = append(commands, candidate)
		}
	}
	return commands
}

func TestDocumentedCommandsAreQuotedForZsh(t *testing.T) {
	check := func(where, command string) {
		for _, fault := range zshFaults(command) {
			t.Errorf("%s: %s", where, fault)
		}
	}
	pages := allPages(t)
	for _, path := range []string{"clients/FAILOVER.md", "clients/python/README.md", "deploy/release/README.md"} {
		p, err := readPage(filepath.Join("../..", path))
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, p)
	}
	for _, p := range pages {
		for _, command := range commandsToCopy(p, readFile(t, strings.TrimPrefix(filepath.ToSlash(p.path), "../../"))) {
			check(p.path, command)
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

func TestZshTrapsAreFoundWhereverReadersCopy(t *testing.T) {
	for text, want := range map[string]int{
		"    $ holdfast token new --grant =admin ops\n":        1,
		"Create it with `--grant =admin`.\n":                   1,
		"Create it with `--grant\n=admin`.\n":                  1,
		"Grant it as `=admin`.\n":                              1,
		"Run `curl localhost:3000/jobs?limit=1`.\n":            1,
		"Run `pip install holdfast-lock[django]`.\n":           1,
		"```text\n--grant =admin\n```\n":                       1,
		"```text\nssh n1 holdfast token new --grant =a\n```\n": 1,
		"Create it with `--grant '=admin'`.\n":                 0,
		"Send `GET /jobs?limit=1`, and read `keys[0]`.\n":      0,
		"<!-- run: holdfast token new --grant =admin -->\n":    0,
	} {
		p, err := parsePage(text)
		if err != nil {
			t.Fatal(err)
		}
		var faults []string
		for _, command := range commandsToCopy(p, text) {
			faults = append(faults, zshFaults(command)...)
		}
		if len(faults) != want {
			t.Errorf("%q: got the faults %q, want %d", text, faults, want)
		}
	}
}
