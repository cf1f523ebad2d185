package wire

import (
	"errors"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"holdfast"
)

// Millis is a duration in whole milliseconds.
type Millis int64

// Duration converts m to a time.Duration.
func (m Millis) Duration() time.Duration { return time.Duration(m) * time.Millisecond }

// Grant is the response to a lock request, as written by AppendGrant.
type Grant struct {
	Tokens []holdfast.Token `json:"tokens"`
	Exp    Millis           `json:"exp"`
}

// Unlocked is the response to an unlock request, as written by AppendUnlocked.
type Unlocked struct {
	Unlocked []string         `json:"unlocked"`
	Returned []holdfast.Token `json:"returned,omitzero"`
}

// Checked is the response to a check request, as written by AppendChecked.
type Checked struct {
	Locked *bool `json:"locked"`
}

// Released is the response to a forced release, as written by AppendReleased.
type Released struct {
	Released []holdfast.Released `json:"released"`
}

// ReadGrant parses the response to a lock request.
func ReadGrant(body []byte) (holdfast.Grant, error) { return ReadGrantOf(body, nil) }

// ReadGrantOf is like ReadGrant, but avoids allocations by reusing the strings in requestKeys.
func ReadGrantOf(body []byte, requestKeys []holdfast.Ask) (holdfast.Grant, error) {
	resp, ok := fastGrant(body, requestKeys)
	var err error
	if !ok {
		resp, err = readComplete(body, func(a Grant) bool { return a.Tokens != nil })
	}
	return holdfast.Grant{Tokens: resp.Tokens, Exp: resp.Exp.Duration()}, err
}

// ReadUnlocked parses the response to an unlock request.
func ReadUnlocked(body []byte) (Unlocked, error) { return ReadUnlockedOf(body, nil) }

// ReadUnlockedOf is like ReadUnlocked, but avoids allocations by reusing the key strings in
// requestTokens.
func ReadUnlockedOf(body []byte, requestTokens []holdfast.Token) (Unlocked, error) {
	if keys, ok := fastUnlocked(body, requestTokens); ok {
		return Unlocked{Unlocked: keys}, nil
	}
	return readComplete(body, func(a Unlocked) bool { return a.Unlocked != nil })
}

func ReadChecked(body []byte) (bool, error) {
	resp, err := readComplete(body, func(a Checked) bool { return a.Locked != nil })
	return err == nil && *resp.Locked, err
}

func ReadExtension(body []byte) (holdfast.Extension, error) {
	return readComplete(body, func(a holdfast.Extension) bool { return a.Tokens != nil })
}

func ReadReleased(body []byte) ([]holdfast.Released, error) {
	resp, err := readComplete(body, func(a Released) bool { return a.Released != nil })
	return resp.Released, err
}

// readComplete parses a response, and rejects it unless isComplete finds the required fields. This
// detects valid JSON that came from a different service.
func readComplete[T any](body []byte, isComplete func(T) bool) (T, error) {
	resp, err := Read[T](body)
	if err == nil && !isComplete(resp) {
		err = unexpectedResponse(errMissingField)
	}
	return resp, err
}

var errMissingField = errors.New("a field of the response is missing")

// responseOptions decode JSON directly into the types of package holdfast. Their field names match
// the JSON names except for case and underscores, and the JSON encodes durations as milliseconds.
var responseOptions = json.JoinOptions(json.MatchCaseInsensitiveNames(true), json.WithUnmarshalers(json.UnmarshalFromFunc(
	func(d *jsontext.Decoder, to *time.Duration) error {
		var millis Millis
		err := json.UnmarshalDecode(d, &millis)
		*to = millis.Duration()
		return err
	})))

// Read parses a response into a T, ignoring unknown fields.
func Read[T any](body []byte) (T, error) {
	var resp T
	if err := json.Unmarshal(body, &resp, responseOptions); err != nil {
		return resp, unexpectedResponse(err)
	}
	return resp, nil
}

// unexpectedResponse returns the error for a response that did not come from a lock service. The
// outcome of the request is then unknown.
func unexpectedResponse(cause error) *holdfast.Error {
	e := holdfast.Unavailable(cause, "the response is not from a lock service")
	e.OutcomeUnknown = true
	return e
}
