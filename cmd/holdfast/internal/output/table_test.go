package output

import (
	"bufio"
	"bytes"
	"testing"
)

func TestPrintableQuotesInvisibleCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"a b/ü":     "a b/ü",
		"a\u200bb":  `"a\u200bb"`,
		"a\x1b[31m": `"a\x1b[31m"`,
		"a\u3164":   `"a\u3164"`,
		"a\ufe0f":   `"a\ufe0f"`,
	} {
		if got := Printable(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

// Programs that read the output must get the key unchanged.
func TestOuterSpacesAreQuotedOnATerminal(t *testing.T) {
	for human, want := range map[bool]string{true: "KEY   NOTE\n\" a\"  b c\n", false: " a\tb c\n"} {
		var out bytes.Buffer
		table := &Table{Human: human, out: bufio.NewWriter(&out), columns: []Column{{Heading: "KEY"}, {Heading: "NOTE"}}}
		table.Row(" a", "b c")
		if err := table.Flush(); err != nil || out.String() != want {
			t.Errorf("human %v: got %q, %v, want %q", human, out.String(), err, want)
		}
	}
}
