package apitest

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"holdfast"
)

// Response is the response to an HTTP request or to a call on a stream. Its assertion methods
// return the Response, so that they can be chained.
type Response struct {
	T      testing.TB
	Status int
	Header http.Header
	Body   string
}

// NewResponse wraps a response that the test received without using a [Server].
func NewResponse(t testing.TB, status int, header http.Header, body string) Response {
	return Response{t, status, header, body}
}

// WantStatus fails the test unless the response has the given status.
func (a Response) WantStatus(status int) Response {
	a.T.Helper()
	if a.Status != status {
		a.T.Fatalf("answered %d, want %d: %s", a.Status, status, a.Body)
	}
	return a
}

// WantError fails the test unless the response is a JSON error with the given status and code. The
// error's message must start with the given text.
func (a Response) WantError(status int, code holdfast.Code, message string) Response {
	a.T.Helper()
	a.WantStatus(status)
	if got := a.Header.Get("Content-Type"); got != "application/json" {
		a.T.Errorf("Content-Type %q", got)
	}
	var refusal struct{ Error, Message string }
	a.Decode(&refusal)
	if refusal.Error != string(code) || !strings.HasPrefix(refusal.Message, message) {
		a.T.Errorf("refused with %s: %s\nwant         %s: %s", refusal.Error, refusal.Message, code, message)
	}
	return a
}

// WantBody fails the test unless the body equals want. Call Mask first to hide unpredictable
// versions and times.
func (a Response) WantBody(want string) Response {
	a.T.Helper()
	if got := strings.TrimSuffix(a.Body, "\n"); got != want {
		a.T.Errorf("answered %s\nwant     %s", got, want)
	}
	return a
}

// Decode unmarshals the JSON body into value, and fails the test on error.
func (a Response) Decode(value any) Response {
	a.T.Helper()
	if err := json.Unmarshal([]byte(a.Body), value); err != nil {
		a.T.Fatalf("%v: %s", err, a.Body)
	}
	return a
}

// Without removes the named numeric fields from the body. It cannot remove the first field of an
// object.
func (a Response) Without(fields ...string) Response {
	a.Body = regexp.MustCompile(`,"(`+strings.Join(fields, "|")+`)":-?\d+`).ReplaceAllString(a.Body, "")
	return a
}

// Mask replaces the values of the named numeric fields with "#".
func (a Response) Mask(fields ...string) Response {
	for _, field := range fields {
		rest, masked := a.Body, ""
		for {
			before, after, found := strings.Cut(rest, `"`+field+`":`)
			masked += before
			if !found {
				break
			}
			rest = strings.TrimLeft(after, "0123456789")
			masked += `"` + field + `":#`
		}
		a.Body = masked
	}
	return a
}
