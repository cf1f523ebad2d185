package redislua

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// formatPart matches one token of a string.format template: a directive, or the text between
// directives. Its groups are the flags, the width, and the precision including its dot.
var formatPart = regexp.MustCompile(`%([-+ #0]{0,5})([0-9]{0,2})(\.[0-9]{0,2})?[a-zA-Z%]|[^%]+|%`)

// directive is a string.format conversion such as %-5d. It cannot simply be passed to package fmt,
// because Redis formats it with C's sprintf, which differs from fmt. In sprintf, widths count
// bytes, and flags apply to fewer conversions.
type directive struct {
	flags     string
	width     int
	precision int // -1 if there is none
	verb      byte
}

// format implements string.format.
func format(e *evaluator, args []value) value {
	parts := formatPart.FindAllStringSubmatch(e.text(at(args, 0)), -1)
	var b strings.Builder
	args = args[1:]
	for _, match := range parts {
		part := match[0]
		switch {
		case part[0] != '%':
			b.WriteString(part)
			continue
		case part == "%%":
			b.WriteByte('%')
			continue
		}
		d := directive{flags: match[1], width: decimal(match[2]), precision: -1, verb: part[len(part)-1]}
		if match[3] != "" {
			d.precision = decimal(match[3][1:])
		}
		text, supported := d.format(at(args, 0))
		if !supported {
			panic(e.unsupported("string.format with %s for a %s value", part, typeName(at(args, 0))))
		}
		b.WriteString(text)
		args = args[1:]
		e.checkLength(b.Len())
	}
	e.allocate(b.Len())
	return b.String()
}

// decimal returns the value of a string of digits, which may be empty.
func decimal(digits string) int {
	n := 0
	for _, digit := range digits {
		n = 10*n + int(digit-'0')
	}
	return n
}

func (d directive) has(flag string) bool { return strings.Contains(d.flags, flag) }

// format converts arg. It reports false if the verb is unknown or does not accept arg.
func (d directive) format(arg value) (string, bool) {
	text, isText := toText(arg)
	n, isNumber := toNumber(arg)
	isFinite := isNumber && n-n == 0
	switch {
	case d.verb == 's' && isText:
		return d.formatString(text), true
	case d.verb == 'q' && isText:
		return `"` + quoted(text) + `"`, true
	case d.verb == 'c' && isFinite:
		return beforeNUL(d.pad(string([]byte{byte(int64(n))}))), true
	case strings.IndexByte("diouxX", d.verb) >= 0 && isFinite:
		return d.formatInteger(n), true
	case strings.IndexByte("feEgG", d.verb) >= 0 && isFinite:
		return d.formatFloat(n), true
	}
	return "", false
}

func (d directive) formatString(text string) string {
	if d.precision < 0 && len(text) >= 100 { // Lua copies a long string without calling sprintf
		return text
	}
	text = beforeNUL(text)
	if d.precision >= 0 {
		text = text[:min(len(text), d.precision)]
	}
	return d.pad(text)
}

func (d directive) formatInteger(n float64) string {
	magnitude := uint64(int64(n)) // the unsigned conversions show a negative number in two's complement
	prefix := ""
	signed := d.verb == 'd' || d.verb == 'i'
	switch {
	case !signed && n >= 1<<63:
		magnitude = uint64(n)
	case signed && int64(n) < 0:
		prefix, magnitude = "-", -magnitude
	case signed && d.has("+"):
		prefix = "+"
	case signed && d.has(" "):
		prefix = " "
	}

	base := 10
	switch d.verb {
	case 'o':
		base = 8
	case 'x', 'X':
		base = 16
	}
	digits := strconv.FormatUint(magnitude, base)
	if magnitude == 0 && d.precision == 0 {
		digits = ""
	}
	digits = padLeft(digits, d.precision, "0")
	if d.has("#") && base == 8 && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	}
	if d.has("#") && base == 16 && magnitude != 0 {
		prefix = "0x"
	}
	if d.has("0") && !d.has("-") && d.precision < 0 {
		digits = padLeft(digits, d.width-len(prefix), "0")
	}
	if d.verb == 'X' {
		return d.pad(strings.ToUpper(prefix + digits))
	}
	return d.pad(prefix + digits)
}

// formatFloat formats n for the verbs e, E, f, g and G. It uses package fmt, which produces the
// same text as C's sprintf provided that the precision is explicit.
func (d directive) formatFloat(n float64) string {
	precision := d.precision
	switch {
	case precision < 0:
		precision = 6
	case precision == 0 && (d.verb == 'g' || d.verb == 'G'):
		precision = 1
	}
	return fmt.Sprintf("%"+d.flags+"*.*"+string(d.verb), d.width, precision, n)
}

// pad pads text with spaces to the directive's width.
func (d directive) pad(text string) string {
	if d.has("-") {
		return text + strings.Repeat(" ", max(0, d.width-len(text)))
	}
	return padLeft(text, d.width, " ")
}

func padLeft(text string, width int, filler string) string {
	return strings.Repeat(filler, max(0, width-len(text))) + text
}

// beforeNUL returns text as a C string, which ends at the first NUL byte.
func beforeNUL(text string) string {
	before, _, _ := strings.Cut(text, "\x00")
	return before
}

// quoted escapes a string for %q, so that Lua can parse it as a string literal.
var quoted = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`).Replace
