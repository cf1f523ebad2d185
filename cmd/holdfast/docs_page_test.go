package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// A page holds the code blocks of one Markdown file and the HTML comments that annotate them.
type page struct {
	path   string
	blocks []*block
}

// block is a code block, or the commands in a comment.
type block struct {
	line     int    // of its beginning, from 1
	section  int    // the number of headings before it
	info     string // the language after the fence: go, ts, text, or empty
	text     []string
	hidden   bool   // it is a comment with commands
	script   string // the file below scriptDir that holds the hidden commands, or empty
	terminal bool   // its commands run in the background
	file     string // the name of the file whose content it is, or empty
	shorter  string // "B for A": replace A by B; or empty
}

// scriptDir holds the hidden commands that are too long for a comment in a page. A page runs them
// with <!-- script: PATH -->.
const scriptDir = "testdata/manual"

var (
	wholeComment = regexp.MustCompile(`(?s)<!--\s*(run|script|in another terminal|file|shorter)\b:?\s*(.*?)\s*-->`)
	fence        = regexp.MustCompile("^ {0,3}```+ *([a-z]*)")
)

func readPage(path string) (*page, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	p, err := parsePage(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s:%w", path, err)
	}
	p.path = path
	return p, nil
}

// parsePage extracts the blocks from text. Errors start with a line number.
func parsePage(text string) (*page, error) {
	p := &page{}
	lines := strings.Split(text, "\n")
	var about block // the instructions for the next block
	section := 0
	add := func(b *block) {
		b.section = section
		b.terminal, b.file, b.shorter = about.terminal, about.file, about.shorter
		about = block{}
		p.blocks = append(p.blocks, b)
	}
	for i := 0; i < len(lines); i++ {
		switch line := lines[i]; {
		case strings.HasPrefix(line, "<!--"):
			begin := i
			for !strings.Contains(lines[i], "-->") {
				if i++; i == len(lines) {
					return nil, fmt.Errorf("%d: a comment without an end", begin+1)
				}
			}
			said := wholeComment.FindStringSubmatch(strings.Join(lines[begin:i+1], "\n"))
			if said == nil {
				continue // not for the test
			}
			if (said[2] == "") != (said[1] == "in another terminal") {
				return nil, fmt.Errorf("%d: an invalid comment %q", begin+1, said[1])
			}
			switch said[1] {
			case "run":
				p.blocks = append(p.blocks, &block{line: begin + 1, section: section, hidden: true, text: strings.Split(said[2], "\n")})
			case "script":
				commands, err := os.ReadFile(filepath.Join(scriptDir, said[2]))
				if err != nil {
					return nil, fmt.Errorf("%d: %w", begin+1, err)
				}
				text := strings.Split(strings.TrimSpace(string(commands)), "\n")
				p.blocks = append(p.blocks, &block{line: begin + 1, section: section, hidden: true, script: said[2], text: text})
			case "in another terminal":
				about = block{line: begin + 1, terminal: true}
			case "file":
				about = block{line: begin + 1, file: said[2]}
			case "shorter":
				about = block{line: begin + 1, shorter: said[2]}
			}
		case fence.MatchString(line):
			b := &block{line: i + 1, info: fence.FindStringSubmatch(line)[1]}
			for i++; i < len(lines) && !fence.MatchString(lines[i]); i++ {
				b.text = append(b.text, lines[i])
			}
			add(b)
		case strings.HasPrefix(line, "    ") && (i == 0 || strings.TrimSpace(lines[i-1]) == ""):
			b := &block{line: i + 1}
			for ; i < len(lines) && (strings.HasPrefix(lines[i], "    ") || strings.TrimSpace(lines[i]) == ""); i++ {
				b.text = append(b.text, strings.TrimPrefix(lines[i], "    "))
			}
			i-- // the next line may begin another block
			for b.text[len(b.text)-1] == "" {
				b.text = b.text[:len(b.text)-1]
			}
			add(b)
		case strings.TrimSpace(line) != "" && about.line != 0:
			return nil, fmt.Errorf("%d: no block follows this comment", about.line)
		case strings.HasPrefix(line, "#"):
			section++
		}
	}
	if about.line != 0 {
		return nil, fmt.Errorf("%d: no block follows this comment", about.line)
	}
	return p, nil
}

// isSession reports whether the block contains shell commands.
func (b *block) isSession() bool {
	for _, line := range b.text {
		if strings.HasPrefix(line, "$ ") {
			return true
		}
	}
	return false
}

// isStream reports whether the block contains /stream messages.
func (b *block) isStream() bool { return strings.HasPrefix(b.text[0], sent) }

const (
	sent     = "→ "
	received = "← "
)

// looksLikeCommand matches lines that begin with one of the programs in the documentation, perhaps after
// variables.
var looksLikeCommand = regexp.MustCompile(`^\s*([A-Z_]+=\S* )*(sudo )?((\S*/)?holdfast|\.?/?(bin|script)/\S+|curl|go|make|npm|npx|node|python3|cd|export|source|docker|kubectl|systemctl|sh|bash|redis-cli|redis-server|git|apt-get|openssl) \S`)

// fault explains why the block cannot be tested, or returns "" if it can.
func (b *block) fault() string {
	if b.hidden || b.file != "" {
		return ""
	}
	if instead, long, ok := strings.Cut(b.shorter, " for "); b.shorter != "" && (!ok || instead == "" || !strings.Contains(strings.Join(b.text, "\n"), long)) {
		return fmt.Sprintf("%q: the block does not contain this text", b.shorter)
	}
	switch b.info {
	case "go", "ts", "python": // TestGoIsCompiled; the tests of the clients
		return ""
	case "", "text":
	default:
		return fmt.Sprintf("nothing runs blocks of %q", b.info)
	}
	switch {
	case b.isSession() && !strings.HasPrefix(b.text[0], "$ "):
		return "an answer without a command"
	case b.isSession() || b.isStream():
		return ""
	case b.info == "":
		return "neither commands nor text. Write \"$ \" before commands, and ```text before other text"
	}
	for _, line := range b.text {
		if looksLikeCommand.MatchString(line) {
			return fmt.Sprintf("a command that is not run: %q. Write \"$ \" before it", line)
		}
	}
	return ""
}

// runs reports whether any command on the page invokes program.
func (p *page) runs(program string) bool {
	for _, b := range p.blocks {
		if !b.hidden && !b.isSession() {
			continue
		}
		for _, s := range b.steps() {
			if strings.Contains(" "+s.command, " "+program+" ") {
				return true
			}
		}
	}
	return false
}

// step is a command and its expected output.
type step struct {
	line     int
	command  string
	answer   string // without the line break at its end
	terminal bool
}

// ownTerminal matches commands that run until they are interrupted.
var ownTerminal = regexp.MustCompile(`^([A-Z_]+=\S* )*(bin/)?holdfast (serve|watch)\b`)

// steps returns the commands of a block in their order.
func (b *block) steps() []step {
	if b.hidden {
		command := strings.Join(b.text, "\n")
		if ownTerminal.MatchString(command) {
			return []step{{line: b.line, command: command, terminal: true}}
		}
		return []step{{line: b.line, command: "{ " + command + "\n} >/dev/null && echo done", answer: "done"}}
	}
	var steps []step
	for i, line := range b.text {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			steps = append(steps, step{line: b.line + i, command: command, terminal: b.terminal || ownTerminal.MatchString(command)})
			continue
		}
		last := &steps[len(steps)-1]
		if more, ok := strings.CutPrefix(line, "> "); ok && last.answer == "" {
			last.command += "\n" + more
			continue
		}
		last.answer += line + "\n"
	}
	instead, long, _ := strings.Cut(b.shorter, " for ")
	for i := range steps {
		steps[i].answer = strings.TrimRight(steps[i].answer, "\n")
		if long != "" {
			steps[i].command = strings.ReplaceAll(steps[i].command, long, instead)
			steps[i].terminal = steps[i].terminal || ownTerminal.MatchString(steps[i].command)
			steps[i].answer = strings.ReplaceAll(steps[i].answer, long, instead)
		}
	}
	return steps
}
