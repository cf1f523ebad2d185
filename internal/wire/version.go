package wire

import (
	"fmt"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"holdfast"
)

// Some JSON libraries write large numbers with 14 or 15 digits: Lua's cjson writes the version 1797913696832281 as
// 1.7979136968323e+15. The token then names no hold, and its client would unlock nothing, without an error. So a request
// lists such versions in Rounded, and package calls refuses those that name no hold. A version may also be a string of
// digits, which no library rounds.

// RoundedVersion is the version of a token that has fewer digits than it may need.
type RoundedVersion struct {
	Token int // the index in Request.Tokens
	path  string
	text  string // as the client has written it
}

// Refusal returns the refusal of a version that names no hold.
func (v RoundedVersion) Err() *holdfast.Error {
	return holdfast.Invalid("%s: %s names no hold, and seems to be rounded%s", v.path, v.text, allDigitsNeeded)
}

// Rounded returns the refusal of a version that is written as text, and may be rounded.
func RoundedError(field, text string) *holdfast.Error {
	return holdfast.Invalid("%s: %.64q seems to be rounded%s", field, text, allDigitsNeeded)
}

const (
	versionDigits   = 16
	allDigitsNeeded = ": versions have 16 digits; send all of them, as a number or as a string"
)

// MayBeRounded reports whether text is a number with an exponent and fewer digits than a version has.
func MayBeRounded(text string) bool {
	mantissa, _, found := strings.Cut(strings.ToLower(text), "e")
	digits := strings.TrimLeft(strings.Replace(mantissa, ".", "", 1), "0")
	return found && allDigits(digits) && len(digits) < versionDigits
}

// readVersion reads the version of the next token: a number, or a string of digits. A Node client may send a string with any
// notation of a number, and an empty one counts as not given.
func (r *Request) readVersion(d *reader) (n uint64, given bool, err error) {
	raw, err := d.tokens.ReadValue()
	if err != nil {
		return 0, false, syntaxError(err)
	}
	text, valid := string(raw), true
	if raw.Kind() == jsontext.KindString {
		text = string(unquote(raw))
		if d.node {
			text = strings.TrimSpace(text)
		}
		valid = d.node || allDigits(text)
	}
	if d.node && text == "" {
		return 0, false, nil
	}
	n, whole := parseInteger(text)
	rounded := MayBeRounded(text)
	switch {
	case !valid && rounded:
		return 0, false, RoundedError(d.path(), text)
	case !valid || !whole || n >= holdfast.VersionEnd:
		return 0, false, d.mismatch(fmt.Sprintf("a whole number from 0 to %d", uint64(holdfast.VersionEnd-1)), raw)
	case rounded:
		r.Rounded = append(r.Rounded, RoundedVersion{len(r.Tokens), d.path(), truncate(text)})
	}
	return n, true, nil
}
