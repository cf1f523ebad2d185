package redislua

import "strings"

// The work of a search is measured in comparisons of one character. These ratios keep a search that
// reaches maxSteps about as short as other scripts that do; see BenchmarkRunaway.
const (
	comparisonsPerStep    = 64
	comparisonsPerAttempt = 8 // for a call of matcher.match or matcher.special
	setBytesPerComparison = 4 // for going through a set such as [a-z_]
)

// matcher matches text against a Lua pattern, such as ^(%w+):(%d*)$.
type matcher struct {
	e             *evaluator
	text, pattern string
	captures      []capture
	// lazy defers the error for an unfinished capture until the capture is used. string.gsub sets
	// it if the replacement may use only some of the captures.
	lazy bool
}

// capture is the part of the text that a parenthesized subpattern matched.
type capture struct{ start, length int }

// Special values of capture.length.
const (
	unfinished   = -1
	positionOnly = -2 // the empty capture (), whose value is its position
)

const maxCaptures = 32

// find returns the bounds of the first match that begins at or after the given offset. If there is
// no match, the second result is -1.
func (m *matcher) find(start int) (begin, end int) {
	anchored := strings.HasPrefix(m.pattern, "^")
	from := 0
	if anchored {
		from = 1
	}
	for begin = start; begin <= len(m.text); begin++ {
		m.captures = m.captures[:0]
		end = m.match(begin, from)
		if end >= 0 || anchored {
			return begin, end
		}
	}
	return 0, -1
}

// charge counts the given number of comparisons against maxSteps.
func (m *matcher) charge(comparisons int) {
	m.e.comparisons += comparisons
	for m.e.comparisons >= comparisonsPerStep {
		m.e.comparisons -= comparisonsPerStep
		m.e.step()
	}
}

// match matches m.pattern[p:] at the start of m.text[s:]. It returns the end of the match, or -1.
func (m *matcher) match(s, p int) int {
	m.e.descend()
	defer m.e.leave()
	m.charge(comparisonsPerAttempt)
	for p < len(m.pattern) {
		switch c := m.pattern[p]; {
		case c == '(':
			return m.open(s, p+1)
		case c == ')':
			return m.close(s, p+1)
		case c == '$' && p+1 == len(m.pattern):
			if s == len(m.text) {
				return s
			}
			return -1
		case c == '%' && p+1 < len(m.pattern) && (m.pattern[p+1] == 'b' || m.pattern[p+1] == 'f' || isDigit(m.pattern[p+1])):
			length, next := m.special(s, p+1)
			if length < 0 {
				return -1
			}
			s, p = s+length, next
			continue
		}
		end := m.elementEnd(p)
		if end < len(m.pattern) && strings.IndexByte("*+-?", m.pattern[end]) >= 0 {
			return m.repeat(s, p, end)
		}
		if !m.matchesAt(s, p, end) {
			return -1
		}
		s, p = s+1, end
	}
	return s
}

// repeat matches the element m.pattern[p:end] with the quantifier that follows it, and then the
// rest of the pattern.
func (m *matcher) repeat(s, p, end int) int {
	minCount, maxCount := 0, len(m.text)-s
	switch m.pattern[end] {
	case '+':
		minCount = 1
	case '?':
		maxCount = min(maxCount, 1)
	}
	n := 0
	if m.pattern[end] != '-' {
		for n < maxCount && m.matchesAt(s+n, p, end) {
			n++
		}
		for ; n >= minCount; n-- {
			if found := m.match(s+n, end+1); found >= 0 {
				return found
			}
		}
		return -1
	}
	for {
		if found := m.match(s+n, end+1); found >= 0 {
			return found
		}
		if !m.matchesAt(s+n, p, end) {
			return -1
		}
		n++
	}
}

func (m *matcher) open(s, p int) int {
	m.e.check(len(m.captures) < maxCaptures, "too many captures")
	length := unfinished
	if p < len(m.pattern) && m.pattern[p] == ')' {
		length = positionOnly
		p++
	}
	before := len(m.captures)
	m.captures = append(m.captures, capture{s, length})
	end := m.match(s, p)
	if end < 0 {
		m.captures = m.captures[:before]
	}
	return end
}

func (m *matcher) close(s, p int) int {
	i := len(m.captures) - 1
	for i >= 0 && m.captures[i].length != unfinished {
		i--
	}
	m.e.check(i >= 0, "invalid pattern capture")
	m.captures[i].length = s - m.captures[i].start
	end := m.match(s, p)
	if end < 0 {
		m.captures[i].length = unfinished
	}
	return end
}

// special matches %b(), %f[set] or a back-reference such as %1. It returns the length of the match,
// or -1, and the index at which the pattern continues.
func (m *matcher) special(s, p int) (length, next int) {
	m.charge(comparisonsPerAttempt)
	switch m.pattern[p] {
	case 'b':
		m.e.check(p+2 < len(m.pattern), "unbalanced pattern")
		length = balanced(m.text[s:], m.pattern[p+1], m.pattern[p+2])
		// If the opening character matched but no closing one was found, balanced has scanned the
		// rest of the text. Charge the script for that scan.
		if length < 0 && s < len(m.text) && m.text[s] == m.pattern[p+1] {
			m.e.scan(len(m.text) - s)
		}
		m.e.scan(length)
		return length, p + 3
	case 'f':
		m.e.check(strings.HasPrefix(m.pattern[p+1:], "["), "missing '[' after '%%f' in pattern")
		end := m.elementEnd(p + 1)
		before, after := byte(0), byte(0)
		if s > 0 {
			before = m.text[s-1]
		}
		if s < len(m.text) {
			after = m.text[s]
		}
		if set := m.pattern[p+1 : end]; inSet(set, before) || !inSet(set, after) {
			return -1, 0
		}
		return 0, end
	}
	i := int(m.pattern[p]) - '1'
	m.e.check(i >= 0 && i < len(m.captures) && m.captures[i].length != unfinished, "invalid capture index")
	c := m.captures[i]
	if c.length == positionOnly || !strings.HasPrefix(m.text[s:], m.text[c.start:][:c.length]) {
		return -1, 0
	}
	m.e.scan(c.length)
	return c.length, p + 1
}

// balanced returns the length of the prefix of text that starts with open and ends with the
// matching close, or -1 if there is none.
func balanced(text string, open, close byte) int {
	if text == "" || text[0] != open {
		return -1
	}
	depth := 1
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case close:
			depth--
			if depth == 0 {
				return i + 1
			}
		case open:
			depth++
		}
	}
	return -1
}

// elementEnd returns the end of the pattern element that starts at p: a character, a class such as
// %d, or a set in brackets.
func (m *matcher) elementEnd(p int) int {
	switch m.pattern[p] {
	case '%':
		m.e.check(p+1 < len(m.pattern), "malformed pattern (ends with '%%')")
		return p + 2
	case '[':
	default:
		return p + 1
	}
	begin := p
	p++
	if p < len(m.pattern) && m.pattern[p] == '^' {
		p++
	}
	for first := true; p < len(m.pattern); first = false {
		c := m.pattern[p]
		p++
		if c == '%' {
			p++
		} else if c == ']' && !first {
			m.charge((p - begin) / setBytesPerComparison)
			return p
		}
	}
	panic(m.e.fail("malformed pattern (missing ']')"))
}

// matchesAt reports whether m.text[s] matches the element m.pattern[p:end].
func (m *matcher) matchesAt(s, p, end int) bool {
	if s >= len(m.text) {
		return false
	}
	m.charge(1)
	switch c := m.text[s]; m.pattern[p] {
	case '.':
		return true
	case '%':
		return inClass(m.pattern[p+1], c)
	case '[':
		m.charge((end - p) / setBytesPerComparison)
		return inSet(m.pattern[p:end], c)
	default:
		return m.pattern[p] == c
	}
}

// inSet reports whether c is in a set such as [^a-z%d].
func inSet(set string, c byte) bool {
	set = set[1 : len(set)-1]
	set, excluded := strings.CutPrefix(set, "^")
	for i := 0; i < len(set); i++ {
		switch {
		case set[i] == '%' && i+1 < len(set):
			i++
			if inClass(set[i], c) {
				return !excluded
			}
		case i+2 < len(set) && set[i+1] == '-':
			if set[i] <= c && c <= set[i+2] {
				return !excluded
			}
			i += 2
		case set[i] == c:
			return !excluded
		}
	}
	return excluded
}

// inClass reports whether c is in the character class %class. An upper-case class is the
// complement: %d matches digits, and %D all other bytes.
func inClass(class, c byte) bool {
	letter := 'a' <= c|0x20 && c|0x20 <= 'z'
	digit := isDigit(c)
	printed := ' ' < c && c < 0x7f
	var in bool
	switch class | 0x20 {
	case 'a':
		in = letter
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'd':
		in = digit
	case 'l':
		in = letter && c >= 'a'
	case 'p':
		in = printed && !letter && !digit
	case 's':
		in = c == ' ' || '\t' <= c && c <= '\r'
	case 'u':
		in = letter && c < 'a'
	case 'w':
		in = letter || digit
	case 'x':
		in = digit || 'a' <= c|0x20 && c|0x20 <= 'f'
	case 'z':
		in = c == 0
	default:
		return class == c
	}
	return in == (class >= 'a')
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
