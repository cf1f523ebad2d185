package redislua

import (
	"iter"
	"math"
	"strings"
)

// This file implements the string functions that take a pattern.

// newMatcher returns a matcher that searches the text in args[0] for the pattern in args[1].
func newMatcher(e *evaluator, args []value) *matcher {
	return &matcher{e: e, text: e.text(at(args, 0)), pattern: e.text(at(args, 1))}
}

// startOf returns the zero-based offset in the text at which a search starts. The script can give
// this position as an optional third argument.
func (e *evaluator) startOf(args []value, text string) int {
	return max(1, position(text, e.integerOr(at(args, 2), 1))) - 1
}

// values returns the captures of a match, or the whole match if the pattern has no captures.
//
// A capture that lacks its closing parenthesis is an error. If m.lazy is false, the error is raised
// immediately. If m.lazy is true, the error is returned as the value of that capture, and
// checkCapture raises it when the capture is used.
func (m *matcher) values(begin, end int) []value {
	if len(m.captures) == 0 {
		m.e.allocate(16)
		return []value{m.text[begin:end]}
	}
	values := make([]value, len(m.captures))
	for i, c := range m.captures {
		switch c.length {
		case positionOnly:
			values[i] = float64(c.start + 1)
		case unfinished:
			values[i] = m.e.fail("unfinished capture")
		default:
			values[i] = m.text[c.start:][:c.length]
		}
		if !m.lazy {
			checkCapture(values[i])
		}
	}
	m.e.allocate(16 * len(values))
	return values
}

// checkCapture must be applied to a result of matcher.values before that result is used. If the
// capture is unfinished, checkCapture raises the deferred error. Any other capture is returned
// unchanged.
func checkCapture(capture value) value {
	if failure, failed := capture.(*luaError); failed {
		panic(failure)
	}
	return capture
}

// findPattern implements string.find(text, pattern, first, plain).
func findPattern(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	start := e.startOf(args, m.text)
	if isTrue(at(args, 3)) || !strings.ContainsAny(m.pattern, "^$*+?.([%-") {
		i := strings.Index(m.text[start:], m.pattern)
		if i < 0 {
			e.scan(len(m.text))
			return nil
		}
		e.scan(i)
		return &multiValue{[]value{float64(start + i + 1), float64(start + i + len(m.pattern))}}
	}
	begin, end := m.find(start)
	if end < 0 {
		return nil
	}
	found := []value{float64(begin + 1), float64(end)}
	if len(m.captures) > 0 {
		found = append(found, m.values(begin, end)...)
	}
	return &multiValue{found}
}

// matchPattern implements string.match(text, pattern, first).
func matchPattern(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	begin, end := m.find(e.startOf(args, m.text))
	if end < 0 {
		return nil
	}
	return &multiValue{m.values(begin, end)}
}

type match struct {
	begin, end int
	values     []value
}

// all iterates over the successive matches in the text.
func (m *matcher) all() iter.Seq[match] {
	return func(yield func(match) bool) {
		for at := 0; at <= len(m.text); {
			begin, end := m.find(at)
			if end < 0 || !yield(match{begin, end, m.values(begin, end)}) {
				return
			}
			at = end
			if begin == end {
				at++
			}
		}
	}
}

// iterateMatches implements string.gmatch(text, pattern), for patterns with at most two captures.
func iterateMatches(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	if strings.HasPrefix(m.pattern, "^") {
		panic(e.unsupported("string.gmatch with ^"))
	}
	var all [][]value
	for found := range m.all() {
		if len(found.values) > 2 {
			panic(e.unsupported("string.gmatch with more than two captures"))
		}
		all = append(all, found.values)
	}
	return &iterator{func() (key, value value) {
		if len(all) == 0 {
			return nil, nil
		}
		next := all[0]
		all = all[1:]
		return next[0], at(next, 1)
	}}
}

// replaceMatches implements string.gsub(text, pattern, replacement, limit). The replacement is a
// string, a table or a function.
func replaceMatches(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	with := at(args, 2)
	switch with.(type) {
	case *function: // a function receives every capture, so m.lazy stays false
	case string, float64, *table:
		m.lazy = true
	default:
		panic(e.fail("bad argument to 'string.gsub': a string, a table or a function is needed"))
	}
	limit := e.integerOr(at(args, 3), math.Inf(1))
	var b strings.Builder
	n, copied := 0.0, 0
	if limit >= 1 {
		for found := range m.all() {
			b.WriteString(m.text[copied:found.begin] + m.replacement(with, found))
			copied = found.end
			e.checkLength(b.Len())
			n++
			if n >= limit || strings.HasPrefix(m.pattern, "^") {
				break
			}
		}
	}
	b.WriteString(m.text[copied:])
	e.allocate(b.Len())
	return &multiValue{[]value{b.String(), n}}
}

func (m *matcher) replacement(with value, found match) string {
	var result value
	switch with := with.(type) {
	case *table:
		result = with.get(checkCapture(found.values[0]))
	case *function:
		result = first(with.call(m.e, found.values))
	default:
		text, _ := toText(with)
		return m.expand(text, found)
	}
	if !isTrue(result) {
		return m.text[found.begin:found.end]
	}
	text, isText := toText(result)
	if !isText {
		panic(m.e.fail("invalid replacement value (a %s)", typeName(result)))
	}
	return text
}

// expand returns text with %0 replaced by the match, and %1 to %9 by its captures.
func (m *matcher) expand(text string, found match) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '%' || i+1 == len(text) {
			b.WriteByte(text[i])
			continue
		}
		i++
		switch n := int(text[i]) - '1'; {
		case text[i] == '0':
			b.WriteString(m.text[found.begin:found.end])
		case !isDigit(text[i]):
			b.WriteByte(text[i])
		default:
			m.e.check(n < len(found.values), "invalid capture index")
			captured, _ := toText(checkCapture(found.values[n]))
			b.WriteString(captured)
		}
		m.e.checkLength(b.Len())
	}
	m.e.allocate(b.Len())
	return b.String()
}
