package redislua

import (
	"iter"
	"math"
	"strings"
)

// The functions of string that take a pattern.

// newMatcher reads the text and the pattern, which are the first arguments of a function.
func newMatcher(e *evaluator, args []value) *matcher {
	return &matcher{e: e, text: e.text(at(args, 0)), pattern: e.text(at(args, 1))}
}

// startOf returns the position, from 0, at which a search begins.
func (e *evaluator) startOf(args []value, text string) int {
	return max(1, position(text, e.integerOr(at(args, 2), 1))) - 1
}

// values returns the captures of a match, or the whole match if the pattern has none. In place of an unfinished capture there is an
// [Error]: see used.
func (m *matcher) values(begin, end int) []value {
	if len(m.captures) == 0 {
		m.e.use(16)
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
		if !m.picks {
			used(values[i])
		}
	}
	m.e.use(16 * len(values))
	return values
}

// used returns a capture that is needed. It fails if the capture is unfinished.
func used(capture value) value {
	if failure, failed := capture.(*luaError); failed {
		panic(failure)
	}
	return capture
}

// findPattern is string.find(text, pattern, first, plain).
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
		return &unpacked{[]value{float64(start + i + 1), float64(start + i + len(m.pattern))}}
	}
	begin, end := m.find(start)
	if end < 0 {
		return nil
	}
	found := []value{float64(begin + 1), float64(end)}
	if len(m.captures) > 0 {
		found = append(found, m.values(begin, end)...)
	}
	return &unpacked{found}
}

// matchPattern is string.match(text, pattern, first).
func matchPattern(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	begin, end := m.find(e.startOf(args, m.text))
	if end < 0 {
		return nil
	}
	return &unpacked{m.values(begin, end)}
}

type match struct {
	begin, end int
	values     []value
}

// all returns the matches, one after the other.
func (m *matcher) all() iter.Seq[match] {
	return func(yield func(match) bool) {
		for at := 0; at <= len(m.text); {
			begin, end := m.find(at)
			if end < 0 || !yield(match{begin, end, m.values(begin, end)}) {
				return
			}
			if at = end; begin == end {
				at++
			}
		}
	}
}

// iterateMatches is string.gmatch(text, pattern), for loops with one or two variables.
func iterateMatches(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	if strings.HasPrefix(m.pattern, "^") {
		panic(e.lacks("string.gmatch with ^"))
	}
	var all [][]value
	for found := range m.all() {
		if len(found.values) > 2 {
			panic(e.lacks("string.gmatch with more than two captures"))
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

// replaceMatches is string.gsub(text, pattern, replacement, limit). The replacement is a text, a table or a function.
func replaceMatches(e *evaluator, args []value) value {
	m := newMatcher(e, args)
	with := at(args, 2)
	switch with.(type) {
	case *function: // it takes all captures
	case string, float64, *table:
		m.picks = true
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
			if n++; n >= limit || strings.HasPrefix(m.pattern, "^") {
				break
			}
		}
	}
	b.WriteString(m.text[copied:])
	e.use(b.Len())
	return &unpacked{[]value{b.String(), n}}
}

func (m *matcher) replacement(with value, found match) string {
	var result value
	switch with := with.(type) {
	case *table:
		result = with.get(used(found.values[0]))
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

// expand replaces %0 in a text with the match, and %1 and so on with its captures.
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
			captured, _ := toText(used(found.values[n]))
			b.WriteString(captured)
		}
		m.e.checkLength(b.Len())
	}
	m.e.use(b.Len())
	return b.String()
}
