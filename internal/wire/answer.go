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

func (m Millis) Duration() time.Duration { return time.Duration(m) * time.Millisecond }

// Grant is the answer to a request to lock, as AppendGrant writes it.
type Grant struct {
	Tokens []holdfast.Token `json:"tokens"`
	Exp    Millis           `json:"exp"`
}

// Unlocked is the answer to a request to unlock, as AppendUnlocked writes it.
type Unlocked struct {
	Unlocked []string         `json:"unlocked"`
	Returned []holdfast.Token `json:"returned,omitzero"`
}

// Checked is the answer to a request to check, as AppendChecked writes it.
type Checked struct {
	Locked *bool `json:"locked"`
}

// Released is the answer to a forced release, as AppendReleased writes it.
type Released struct {
	Released []holdfast.Released `json:"released"`
}

func ReadGrant(body []byte) (holdfast.Grant, error) { return ReadGrantOf(body, nil) }

// ReadGrantOf is ReadGrant for a client that has the keys of its request. It uses them instead of
// copies from body.
func ReadGrantOf(body []byte, asked []holdfast.Ask) (holdfast.Grant, error) {
	resp, ok := fastGrant(body, asked)
	var err error
	if !ok {
		resp, err = readComplete(body, func(a Grant) bool { return a.Tokens != nil })
	}
	return holdfast.Grant{Tokens: resp.Tokens, Exp: resp.Exp.Duration()}, err
}

func ReadUnlocked(body []byte) (Unlocked, error) { return ReadUnlockedOf(body, nil) }

// ReadUnlockedOf is ReadUnlocked for a client that has the tokens of its request. It uses their
// keys instead of copies from body.
func ReadUnlockedOf(body []byte, named []holdfast.Token) (Unlocked, error) {
	if keys, ok := fastUnlocked(body, named); ok {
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

// readComplete reads an answer, and refuses an incomplete one: another service may also answer in
// JSON.
func readComplete[T any](body []byte, complete func(T) bool) (T, error) {
	resp, err := Read[T](body)
	if err == nil && !complete(resp) {
		err = unexpectedResponse(errMissingField)
	}
	return resp, err
}

var errMissingField = errors.New("a field of the answer is missing")

// asRoot reads JSON into the types of package holdfast. Their fields have the names in the JSON, but for case and underscores, and
// their durations are whole milliseconds there.
var responseOptions = json.JoinOptions(json.MatchCaseInsensitiveNames(true), json.WithUnmarshalers(json.UnmarshalFromFunc(
	func(d *jsontext.Decoder, to *time.Duration) error {
		var millis Millis
		err := json.UnmarshalDecode(d, &millis)
		*to = millis.Duration()
		return err
	})))

// Read reads an answer, and skips unknown fields.
func Read[T any](body []byte) (T, error) {
	var resp T
	if err := json.Unmarshal(body, &resp, responseOptions); err != nil {
		return resp, unexpectedResponse(err)
	}
	return resp, nil
}

// notAnAnswer returns the error for a response that is not from a lock service. It marks the
// outcome of the request as unknown.
func unexpectedResponse(cause error) *holdfast.Error {
	e := holdfast.Unavailable(cause, "the answer is not that of a lock service")
	e.OutcomeUnknown = true
	return e
}
