package dotenv

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// space matches the same characters as \s in JavaScript.
const space = `[\s\v\x{a0}\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}]`

// line is the regular expression with which dotenv 16 parses a file. In JavaScript it takes
// quadratic time.
var line = regexp.MustCompile(strings.ReplaceAll(
	`(?m)^\s*(?:export\s+)?([\w.-]+)(?:\s*=\s*?|:\s+?)(\s*'(?:\\'|[^'])*'|\s*"(?:\\"|[^"])*"|\s*`+"`(?:\\\\`|[^`])*`"+`|[^#\r\n]+)?\s*(?:#.*)?$`,
	`\s`, space))

// model parses text as dotenv 16 does.
func model(text string) map[string]string {
	values := map[string]string{}
	for _, match := range line.FindAllStringSubmatch(normalLines(text), -1) {
		value := strings.TrimFunc(match[2], isSpace)
		if last := len(value) - 1; last > 0 && isQuote(value[0]) && value[0] == value[last] {
			value = value[1:last]
		}
		values[match[1]] = value
	}
	return values
}

// alike rewrites text to avoid the cases in which this package deliberately differs from dotenv.
func alike(text string) string {
	return strings.NewReplacer(
		"#", " #", "$", "S", ":\n", ": \n", ":\r", ": \r", `\n`, `\m`, `\r`, `\m`,
		"\u2028", " ", "\u2029", " ", // line ends, to some of its expression
	).Replace(text)
}

// compare reports each difference between the result of Parse and want, which is dotenv's result.
func compare(t *testing.T, text string, want map[string]string) {
	t.Helper()
	got := Parse(text, environment).Values
	for name, value := range want {
		if v, ok := got[name]; !ok || v.Err != nil || v.Text != value {
			t.Errorf("%q: %s: got %+v, want %q", text, name, v, value)
		}
	}
	for name, v := range got {
		if _, ok := want[name]; !ok && v.Err != errColon {
			t.Errorf("%q: %s: got %+v, want none", text, name, v)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range texts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		Parse(text, environment)
		if text = alike(text); utf8.ValidString(text) {
			compare(t, text, model(text))
		}
	})
}

// texts are seed inputs that cover the edge cases of the syntax.
var texts = []string{
	"A=b\nexport C = 'd' # e\n\nF: \"g\nh\"\r\nI=`j`\r",
	"A=\nB\n=c\nexport\nD=\n'e'\n'f' g",
	`A="b\"c"` + "\n" + `D="e\"` + "\n" + `F="g"h"`,
	"A='b\\'\nc\\'\nD=e",
	"A='b' 'c'\nD='\nE=`'\nF=\"`\n",
	"export = 1\nexportA=2\n.-=3\n=4\nä=5\n6",
	"; A=1\n[B]\nC D=2\nE:3\nF:\t4\n# G=5\n",
	"A=\ufeffb\u00a0\u0085",
}
