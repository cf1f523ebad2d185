package redislua

import (
	"math"
	"slices"
	"strings"
)

var stringFunctions = map[string]call{
	"sub": func(e *evaluator, args []value) value {
		return sub(e.text(at(args, 0)), e.integer(at(args, 1)), e.integerOr(at(args, 2), -1))
	},
	"len":    func(e *evaluator, args []value) value { return float64(len(e.text(at(args, 0)))) },
	"format": format,
	"lower":  stringTransform(func(text string) string { return flipCase(text, 'A', 'Z') }),
	"upper":  stringTransform(func(text string) string { return flipCase(text, 'a', 'z') }),
	"reverse": stringTransform(func(text string) string {
		bytes := []byte(text)
		slices.Reverse(bytes)
		return string(bytes)
	}),
	"rep":    repeated,
	"byte":   stringByte,
	"char":   stringChar,
	"find":   findPattern,
	"match":  matchPattern,
	"gmatch": iterateMatches,
	"gfind":  iterateMatches,
	"gsub":   replaceMatches,
}

// repeated implements string.rep(text, times).
func repeated(e *evaluator, args []value) value {
	text := e.text(at(args, 0))
	times := e.integer(at(args, 1))
	if text == "" || times < 1 {
		return ""
	}
	if !(times*float64(len(text)) <= maxString) { // negated so that NaN is rejected too
		panic(e.exceeds("a string of more than %d bytes", maxString))
	}
	e.allocate(int(times) * len(text))
	return strings.Repeat(text, int(times))
}

// stringByte implements string.byte(text, first, last).
func stringByte(e *evaluator, args []value) value {
	first := e.integerOr(at(args, 1), 1)
	last := e.integerOr(at(args, 2), first)
	found := &multiValue{}
	for _, c := range []byte(sub(e.text(at(args, 0)), first, last)) {
		found.values = append(found.values, float64(c))
	}
	e.allocate(16 * len(found.values))
	return found
}

// stringChar implements string.char(code, ...).
func stringChar(e *evaluator, args []value) value {
	text := make([]byte, len(args))
	for i, arg := range args {
		code := e.integer(arg)
		e.check(code >= 0 && code <= 255, "bad argument to 'string.char': invalid value")
		text[i] = byte(code)
	}
	e.allocate(len(text))
	return string(text)
}

// flipCase flips the case of the ASCII letters in the range [first, last], such as 'a' to 'z'. Like
// Redis, it leaves all other bytes unchanged.
func flipCase(text string, first, last byte) string {
	changed := []byte(text)
	for i, c := range changed {
		if first <= c && c <= last {
			changed[i] = c ^ 0x20
		}
	}
	return string(changed)
}

// position resolves the one-based Lua index p in text, counting from the end if p is negative. The
// result is clamped to the range from 0 to len(text)+1.
func position(text string, p float64) int {
	if p < 0 {
		p += float64(len(text)) + 1
	}
	return int(math.Max(0, math.Min(p, float64(len(text)+1))))
}

// sub returns the part of the text between two Lua indexes. Both ends are inclusive.
func sub(text string, first, last float64) string {
	from, to := max(1, position(text, first)), min(len(text), position(text, last))
	if from > to {
		return ""
	}
	return text[from-1 : to]
}

func stringTransform(change func(string) string) call {
	return func(e *evaluator, args []value) value {
		text := e.text(at(args, 0))
		e.allocate(len(text))
		return change(text)
	}
}
