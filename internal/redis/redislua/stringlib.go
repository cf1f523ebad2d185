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
	"lower":  changed(func(text string) string { return mapBytes(text, 'A', 'Z') }),
	"upper":  changed(func(text string) string { return mapBytes(text, 'a', 'z') }),
	"reverse": changed(func(text string) string {
		bytes := []byte(text)
		slices.Reverse(bytes)
		return string(bytes)
	}),
	"rep":    repeated,
	"byte":   codes,
	"char":   fromCodes,
	"find":   findPattern,
	"match":  matchPattern,
	"gmatch": iterateMatches,
	"gfind":  iterateMatches,
	"gsub":   replaceMatches,
}

// repeated is string.rep(text, times).
func repeated(e *evaluator, args []value) value {
	text := e.text(at(args, 0))
	times := e.integer(at(args, 1))
	if text == "" || times < 1 {
		return ""
	}
	if !(times*float64(len(text)) <= maxString) { // also if it is NaN
		panic(e.exceeds("a string of more than %d bytes", maxString))
	}
	e.use(int(times) * len(text))
	return strings.Repeat(text, int(times))
}

// codes is string.byte(text, first, last).
func codes(e *evaluator, args []value) value {
	first := e.integerOr(at(args, 1), 1)
	last := e.integerOr(at(args, 2), first)
	found := &unpacked{}
	for _, c := range []byte(sub(e.text(at(args, 0)), first, last)) {
		found.values = append(found.values, float64(c))
	}
	e.use(16 * len(found.values))
	return found
}

// fromCodes is string.char(code, ...).
func fromCodes(e *evaluator, args []value) value {
	text := make([]byte, len(args))
	for i, arg := range args {
		code := e.integer(arg)
		e.check(code >= 0 && code <= 255, "bad argument to 'string.char': invalid value")
		text[i] = byte(code)
	}
	e.use(len(text))
	return string(text)
}

// mapBytes changes the case of the letters from first to last. Like Redis, it leaves those that are not ASCII.
func mapBytes(text string, first, last byte) string {
	changed := []byte(text)
	for i, c := range changed {
		if first <= c && c <= last {
			changed[i] = c ^ 0x20
		}
	}
	return string(changed)
}

// position returns a position in a string, from 0 to one after its end. Positions begin with 1, and count from the end if negative.
func position(text string, p float64) int {
	if p < 0 {
		p += float64(len(text)) + 1
	}
	return int(math.Max(0, math.Min(p, float64(len(text)+1))))
}

// sub returns the part of a string between two positions.
func sub(text string, first, last float64) string {
	from, to := max(1, position(text, first)), min(len(text), position(text, last))
	if from > to {
		return ""
	}
	return text[from-1 : to]
}

func changed(change func(string) string) call {
	return func(e *evaluator, args []value) value {
		text := e.text(at(args, 0))
		e.use(len(text))
		return change(text)
	}
}
