package wire

import (
	"fmt"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"holdfast"
)

// Some JSON libraries keep only 14 or 15 significant digits. For example, Lua's cjson writes the
// version 1797913696832281 as 1.7979136968323e+15. A token with a rounded version matches no hold,
// so an unlock would silently do nothing.
//
// To report this mistake, the decoder lists suspicious versions in Request.Rounded. Package
// internal/http/calls rejects the request if one of those versions matches no hold. Clients can
// avoid rounding by sending the version as a string of digits.

// RoundedVersion describes a token whose version may have lost digits.
type RoundedVersion struct {
	Token int // the index in Request.Tokens
	path  string
	text  string // the version as the client sent it
}

// Err returns the error to report if the version matches no hold.
func (v RoundedVersion) Err() *holdfast.Error {
	return holdfast.Invalid("%s: %s matches no lock, and seems to be rounded%s", v.path, v.text, allDigitsNeeded)
}

// RoundedError returns the error for a version that appears to have been rounded. The arguments are
// the name of the field and the version as the client sent it.
func RoundedError(field, text string) *holdfast.Error {
	return holdfast.Invalid("%s: %.64q seems to be rounded%s", field, text, allDigitsNeeded)
}

const (
	versionDigits   = 16
	allDigitsNeeded = ": versions have 16 digits; send all of them, as a number or as a string"
)

// MayBeRounded reports whether a version (fencing token) looks as if it has lost digits. That is
// the case if it is written in exponent notation with fewer than 16 significant digits, such as
// 1.7979136968323e+15.
func MayBeRounded(text string) bool {
	mantissa, _, found := strings.Cut(strings.ToLower(text), "e")
	digits := strings.TrimLeft(strings.Replace(mantissa, ".", "", 1), "0")
	return found && allDigits(digits) && len(digits) < versionDigits
}

// readVersion reads the value of a token's version field, which is a number or a string of digits.
// In a request to the legacy Node.js API, the string may use any number notation, and an empty
// string counts as an omitted field.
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
