package output

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/rivo/uniseg"
)

// Fields formats labelled lines that describe one object. It never shortens a value.
type Fields struct {
	Indent int // the width of the labels, including the space that follows them
	Width  int // the terminal's width, or 0 for no limit

	text strings.Builder
}

// Add adds a value, and wraps it between words if it is too wide. The caller must have passed any
// user-supplied parts of the value through [Printable].
func (f *Fields) Add(label, value string) {
	f.text.WriteString(wrap(pad(label, f.Indent), value, f.Indent, f.Width) + "\n")
}

// AddWhole adds a user-supplied value that must stay on one line, so that it can be copied. If the
// value does not fit beside its label, it goes below the label.
func (f *Fields) AddWhole(label, value string) {
	value = visible(value)
	if f.Width > 0 && f.Indent+uniseg.StringWidth(value) > f.Width {
		f.text.WriteString(label + "\n  " + value + "\n")
		return
	}
	f.text.WriteString(pad(label, f.Indent) + value + "\n")
}

// Break adds an empty line.
func (f *Fields) Break() { f.text.WriteString("\n") }

func (f *Fields) String() string { return f.text.String() }

// Say prints a message for people to stderr. On a terminal, it wraps the message between words.
func Say(format string, args ...any) {
	fmt.Fprintln(os.Stderr, wrap("holdfast: ", fmt.Sprintf(format, args...), 2, Width(os.Stderr)))
}

// unbreakable matches a word or a suggested command, with the space before it. A command that is
// split across lines cannot be pasted into a shell.
var unbreakable = regexp.MustCompile(` (\S?holdfast [a-z]+( (--[a-z-]+|[A-Z]+|"(\\.|[^"\\])*"))*)?[^ ]*`)

// wrap returns prefix and text in lines of the given width, of which all but the first are indented.
// A word or command that is longer than a line stays whole. A width of 0 disables wrapping.
func wrap(prefix, text string, indent, width int) string {
	if width == 0 {
		return prefix + text
	}
	var wrapped strings.Builder
	words := unbreakable.FindAllString(" "+text, -1)
	line := prefix + words[0][1:]
	for _, word := range words[1:] {
		if uniseg.StringWidth(line+word) <= width {
			line += word
			continue
		}
		wrapped.WriteString(line + "\n")
		line = pad("", indent) + word[1:]
	}
	return wrapped.String() + line
}
