package dotenv

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// An assignment has the form
//
//	[export] NAME = VALUE [# comment]
//	[export] NAME: VALUE [# comment]
//
// As in Node's dotenv, whitespace after "export", before "=" and before an opening quote may include
// newlines. A quoted value may span lines. An unquoted value ends with its line.
type assignment struct {
	name    string
	value   string // without quotes or comment, and with references not yet expanded
	literal bool   // the value was in single quotes, so references must not be expanded
}

// scanAssignment scans the assignment at the start of its input, and also returns the remaining
// input. It reports false if the input does not start with an assignment.
func scanAssignment(text string) (a assignment, rest string, ok bool) {
	if afterExport, found := strings.CutPrefix(text, "export"); found && startsWithSpace(afterExport) {
		if a, rest, ok := scanNameAndValue(trimLeftSpace(afterExport)); ok {
			return a, rest, true
		}
	}
	// The text has no "export" keyword, or it assigns a variable that is itself named "export".
	return scanNameAndValue(text)
}

// scanNameAndValue is scanAssignment without the optional "export".
func scanNameAndValue(text string) (a assignment, rest string, ok bool) {
	name, rest := scanName(text)
	if name == "" {
		return assignment{}, "", false
	}
	if afterHeading, found := strings.CutPrefix(rest, ":\n"); found {
		// "NAME:" at the end of a line is a heading. It gives NAME an empty value, and the next
		// line is parsed separately.
		return assignment{name: name}, afterHeading, true
	}
	rest, ok = scanSeparator(rest)
	if !ok {
		return assignment{}, "", false
	}
	quoted := trimLeftSpace(rest)
	if value, after, ok := scanQuoted(quoted); ok {
		_, after = splitLine(after) // skip a comment
		return assignment{name: name, value: value, literal: quoted[0] == '\''}, after, true
	}
	line, rest := splitLine(rest)
	return assignment{name: name, value: unquotedValue(line)}, rest, true
}

// scanName splits its input into a leading variable name and the remainder. The name may be empty.
func scanName(text string) (name, rest string) {
	rest = strings.TrimLeftFunc(text, isNameChar)
	return text[:len(text)-len(rest)], rest
}

// scanSeparator skips the "=" or ":" that follows a name, and returns the remaining input. A colon
// counts only if whitespace follows it. That whitespace is not skipped, so that a "#" after it
// starts a comment.
func scanSeparator(text string) (rest string, ok bool) {
	if rest, found := strings.CutPrefix(text, ":"); found {
		return rest, startsWithSpace(rest)
	}
	return strings.CutPrefix(trimLeftSpace(text), "=")
}

// scanQuoted scans a quoted value at the start of its input, and also returns the input after the
// closing quote. Backslashes stay in the value.
//
// It finds the closing quote in two steps:
//  1. The candidates are all matching quotes up to and including the first one that does
//     not follow a backslash.
//  2. The closing quote is the last candidate that ends its line, apart from a comment.
//
// A quote after a backslash can therefore close the value, as in "C:\data\".
func scanQuoted(text string) (value, rest string, ok bool) {
	if text == "" || !isQuote(text[0]) {
		return "", "", false
	}
	for i := 1; i < len(text); i++ {
		if text[i] != text[0] {
			continue
		}
		if atEndOfStatement(text[i+1:]) {
			value, rest, ok = text[1:i], text[i+1:], true
		}
		if escaped := text[i-1] == '\\'; !escaped {
			break
		}
	}
	return value, rest, ok
}

// atEndOfStatement reports whether the first line of text is blank or contains only a comment.
func atEndOfStatement(text string) bool {
	text = strings.TrimLeftFunc(text, func(r rune) bool { return r != '\n' && isSpace(r) })
	return text == "" || text[0] == '\n' || text[0] == '#'
}

// unquotedValue returns the value of an assignment that is not properly quoted. Its argument is the
// rest of the line after the "=" or ":". If the value starts and ends with the same kind of quote,
// those two quotes are removed, as in Node's dotenv. For example, 'a' 'b' becomes a' 'b.
func unquotedValue(line string) string {
	value, _ := WithoutComment(line)
	value = strings.TrimFunc(value, isSpace)
	if last := len(value) - 1; last > 0 && isQuote(value[0]) && value[0] == value[last] {
		return value[1:last]
	}
	return value
}

// WithoutComment removes the trailing comment from an unquoted value, and reports whether there was
// one.
//
// A "#" starts a comment if it comes after whitespace. A "#" at the very start of the value starts
// a comment if whitespace or the end of the value follows it. If the value has several lines, only
// a comment that extends to the end of the value is removed.
func WithoutComment(value string) (plain string, commented bool) {
	if rest, found := strings.CutPrefix(value, "#"); found {
		// The comment must not be followed by another line. A newline directly after the "#" does
		// not count, so the search starts at rest[1].
		if rest == "" || startsWithSpace(rest) && !strings.Contains(rest[1:], "\n") {
			return "", true
		}
	}
	lastLine := strings.LastIndexByte(value, '\n') + 1
	for i := lastLine; i < len(value); i++ {
		if value[i] != '#' {
			continue
		}
		if before := strings.TrimRightFunc(value[:i], isSpace); len(before) < i {
			return before, true
		}
	}
	return value, false
}

// splitLine splits text before its first newline.
func splitLine(text string) (line, rest string) {
	line, _, _ = strings.Cut(text, "\n")
	return line, text[len(line):]
}

func trimLeftSpace(text string) string { return strings.TrimLeftFunc(text, isSpace) }

func startsWithSpace(text string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return isSpace(first)
}

// isSpace reports whether r matches \s in JavaScript, which includes the byte order mark.
func isSpace(r rune) bool { return r == '\ufeff' || r != '\u0085' && unicode.IsSpace(r) }

func isQuote(c byte) bool { return c == '\'' || c == '"' || c == '`' }

func isNameChar(r rune) bool {
	return r == '_' || r == '.' || r == '-' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}
