// Package dotenv parses .env files like version 16 of Node's dotenv package, so that Holdfast and
// Node services can share a file. It differs from that package in these ways:
//
//   - An unquoted value ends at a # that follows whitespace, not at every #. A # directly after the
//     = starts a comment only if whitespace or the end of the line follows it.
//   - Backslashes are never escape sequences, even in double quotes.
//   - References are expanded, except in single quotes. $NAME must be uppercase and set on an
//     earlier line. ${NAME} may also come from the environment.
//   - "NAME:" at the end of a line is a heading, which gives NAME an empty value. Node's dotenv
//     takes the next line as its value, even if that line is an assignment.
//
// Lines that are not assignments are ignored, and [File] lists those that may be mistakes.
package dotenv

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// File is a parsed .env file.
type File struct {
	Values map[string]Value // by variable name

	// Ignored holds the 1-based numbers of the lines that are neither assignments nor blank lines,
	// comments or headings.
	Ignored []int
}

// Value is the value of one variable.
type Value struct {
	Text string
	Line int // 1-based number of the line on which the assignment starts

	// Err says why the value is invalid, in which case Text is empty. The message may contain
	// variable names but no other part of the value, which may be a secret.
	Err error
}

// maxExpanded limits the total bytes that references such as ${NAME} may expand to in one file.
// Without it, a short file could exhaust memory by doubling a value on every line.
const maxExpanded = 1 << 20

// heading matches "[section]" or "text:", optionally followed by a comment.
var heading = regexp.MustCompile(`^(\[.*\]|.*:)(\s+#.*)?$`)

var (
	errEncoding = errors.New("the value is not valid UTF-8: save the file as UTF-8")
	errExpanded = errors.New("its references make the values of this file too long")
	errColon    = errors.New("the line sets nothing: write NAME=value, or a space after the colon")
)

// reference matches ${NAME}, the start of a shell expansion such as ${NAME:-default}, and an
// uppercase $NAME.
var reference = regexp.MustCompile(`\$(\{[A-Za-z_]\w*[}:?=+-]|[A-Z0-9_]+)`)

type parser struct {
	environment func(string) string
	file        File
	expanded    int // total size of the references expanded so far
}

// Parse parses the text of a .env file. If a variable is assigned more than once, the last
// assignment wins. The environment function looks up variables for ${NAME}, and must return "" for
// unset ones.
func Parse(text string, environment func(name string) string) File {
	p := parser{environment: environment, file: File{Values: map[string]Value{}}}
	text = normalLines(text)
	for line := 1; ; {
		rest := trimLeftSpace(text)
		line += strings.Count(text[:len(text)-len(rest)], "\n")
		if rest == "" {
			return p.file
		}
		length := p.read(rest, line)
		line += strings.Count(rest[:length], "\n")
		text = rest[length:]
	}
}

func normalLines(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
}

// read processes the statement at the start of its input, and returns the statement's length in
// bytes. The line argument is the statement's line number.
func (p *parser) read(text string, line int) int {
	a, rest, ok := scanAssignment(text)
	if !ok {
		ignored, _ := splitLine(text)
		p.ignore(strings.TrimRightFunc(ignored, isSpace), line)
		return len(ignored)
	}
	var value Value
	switch {
	case !utf8.ValidString(a.value):
		value.Err = errEncoding
	case a.literal:
		value.Text = a.value
	default:
		value = p.expand(a.value)
	}
	value.Line = line
	p.file.Values[a.name] = value
	return len(text) - len(rest)
}

// ignore records a line that is not an assignment.
//
// A line of the form "NAME:value" was probably meant as an assignment, but lacks the space after
// the colon. If no earlier line has set NAME, ignore reports the mistake by storing an error as the
// value of NAME.
func (p *parser) ignore(text string, line int) {
	if name, rest := scanName(text); name != "" && strings.HasPrefix(rest, ":") {
		if _, set := p.file.Values[name]; !set {
			p.file.Values[name] = Value{Line: line, Err: errColon}
		}
	}
	isComment := strings.HasPrefix(text, "#") || strings.HasPrefix(text, ";")
	if !isComment && !heading.MatchString(text) {
		p.file.Ignored = append(p.file.Ignored, line)
	}
}

// expand replaces the references in raw with their values.
func (p *parser) expand(raw string) Value {
	var out strings.Builder
	written, lastBrace := 0, strings.LastIndexByte(raw, '}')
	for _, at := range reference.FindAllStringIndex(raw, -1) {
		found := raw[at[0]:at[1]]
		name := strings.Trim(found, "${}:?=+-")
		v, set := p.file.Values[name]
		braces, closed := found[1] == '{', strings.HasSuffix(found, "}")
		switch {
		case !braces && (!set || v.Err == errColon), braces && !closed && at[0] > lastBrace:
			continue // not a reference, but a literal $ as in a password
		case braces && !closed:
			v.Err = fmt.Errorf("only ${%s} can be replaced, without a default; in single quotes a $ stays as it is", name)
		case braces && v.Text == "" && v.Err == nil:
			v.Text = p.environment(name)
			if v.Text == "" {
				v.Err = fmt.Errorf("${%s} has no value, neither from a line above nor from the environment; in single quotes a $ stays as it is", name)
			}
		}
		p.expanded += len(v.Text)
		if p.expanded > maxExpanded {
			v.Err = errExpanded
		}
		if v.Err != nil {
			return Value{Err: v.Err}
		}
		out.WriteString(raw[written:at[0]] + v.Text)
		written = at[1]
	}
	return Value{Text: out.String() + raw[written:]}
}
