package wire

import (
	"unicode/utf8"

	"holdfast"
)

// The most frequent requests and responses have a fast path that bypasses the JSON parser. It
// applies when the input has exactly the layout that this package writes. Anything else, such as an
// escaped string or an out-of-range number, falls back to the slow path. Only the slow path
// produces error messages.
//
// When you add a field, make sure that the fast path does not drop it. The fast path must either
// decode the field or set cursor.failed.

// cursor scans JSON with a known layout. At the first mismatch it sets its failed field, after
// which the results of its methods are meaningless.
type cursor struct {
	input  []byte
	pos    int // offset of the next byte; reslicing input instead would cost a write barrier
	failed bool
}

func (c *cursor) rest() []byte { return c.input[c.pos:] }

// accept consumes the given string if it comes next in the input, and reports whether it did.
func (c *cursor) accept(text string) bool {
	end := c.pos + len(text)
	if end > len(c.input) || string(c.input[c.pos:end]) != text {
		return false
	}
	c.pos = end
	return true
}

// expect consumes the given string, or sets c.failed if something else comes next.
func (c *cursor) expect(text string) { c.failed = !c.accept(text) || c.failed }

func (c *cursor) number() uint64 {
	rest, n, i := c.rest(), uint64(0), 0
	for ; i < len(rest) && i < 18 && '0' <= rest[i] && rest[i] <= '9'; i++ {
		n = 10*n + uint64(rest[i]-'0')
	}
	if i == 0 || i > 1 && rest[0] == '0' {
		c.failed = true
	}
	c.pos += i
	return n
}

// unescapedASCII marks the ASCII bytes that need no escaping in a JSON string.
var unescapedASCII = func() (plain [256]bool) {
	for b := ' '; b < utf8.RuneSelf; b++ {
		plain[b] = b != '"' && b != '\\'
	}
	return plain
}()

// raw scans a string and returns its contents as a slice of the input.
func (c *cursor) raw() []byte {
	c.expect(`"`)
	rest, i := c.rest(), 0
	for i < len(rest) && unescapedASCII[rest[i]] {
		i++
	}
	ascii := i
	for i < len(rest) && (rest[i] >= utf8.RuneSelf || unescapedASCII[rest[i]]) {
		i++
	}
	if i == len(rest) || rest[i] != '"' || i > ascii && !utf8.Valid(rest[:i]) {
		c.failed = true
		return nil
	}
	c.pos += i + 1
	return rest[:i]
}

func (c *cursor) text() string { return string(c.raw()) }

// textReusing scans a string. Its argument is the value that the caller expects. If the scanned
// string equals that value, textReusing returns the argument and so avoids an allocation.
func (c *cursor) textReusing(expected string) string {
	raw := c.raw()
	if string(raw) == expected {
		return expected
	}
	return string(raw)
}

// token scans a token. The expected argument is the token's likely key; see textReusing.
func (c *cursor) token(expected string) holdfast.Token {
	c.expect(`{"key":`)
	key := c.textReusing(expected)
	c.expect(`,"version":`)
	version := c.integer(0, holdfast.VersionEnd-1)
	c.expect("}")
	return holdfast.Token{Key: key, Version: version}
}

// element advances to element i of a non-empty array, and reports whether that element exists.
func (c *cursor) element(i int) bool {
	switch {
	case i == 0:
		c.expect("[")
	case !c.accept(","):
		c.expect("]")
		return false
	}
	return !c.failed
}

func (c *cursor) tokens() (tokens []holdfast.Token) {
	for i := 0; c.element(i); i++ {
		tokens = append(tokens, c.token(""))
	}
	return tokens
}

// end reports whether the entire input was consumed without a mismatch.
func (c *cursor) end() bool {
	c.accept("\n")
	return !c.failed && c.pos == len(c.input)
}

func fastGrant(body []byte, requestKeys []holdfast.Ask) (Grant, bool) {
	c := cursor{input: body}
	c.expect(`{"tokens":`)
	tokens := make([]holdfast.Token, 0, len(requestKeys))
	for i := 0; c.element(i); i++ {
		expected := ""
		if i < len(requestKeys) {
			expected = requestKeys[i].Key
		}
		tokens = append(tokens, c.token(expected))
	}
	c.expect(`,"exp":`)
	exp := c.number()
	c.expect("}")
	return Grant{Tokens: tokens, Exp: Millis(exp)}, c.end()
}

func fastUnlocked(body []byte, requestTokens []holdfast.Token) ([]string, bool) {
	c := cursor{input: body}
	c.expect(`{"unlocked":`)
	keys := make([]string, 0, len(requestTokens))
	for i := 0; c.element(i); i++ {
		expected := ""
		if i < len(requestTokens) {
			expected = requestTokens[i].Key
		}
		keys = append(keys, c.textReusing(expected))
	}
	c.expect("}")
	return keys, c.end()
}
