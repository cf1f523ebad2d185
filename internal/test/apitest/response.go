package apitest

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"holdfast"
)

// Answer is the answer to a request, or to a call on a stream. Its methods check it, and give it
// back for the next check.
type Response struct {
	T      testing.TB
	Status int
	Header http.Header
	Body   string
}

// NewAnswer returns an answer that was received in another way than with a [Server].
func NewResponse(t testing.TB, status int, header http.Header, body string) Response {
	return Response{t, status, header, body}
}

// WantStatus checks the status.
func (a Response) WantStatus(status int) Response {
	a.T.Helper()
	if a.Status != status {
		a.T.Fatalf("answered %d, want %d: %s", a.Status, status, a.Body)
	}
	return a
}

// WantRefusal checks a refusal: its status, code and how its message begins.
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

// WantBody checks the body. Mask hides the versions and times that are not known.
func (a Response) WantBody(want string) Response {
	a.T.Helper()
	if got := strings.TrimSuffix(a.Body, "\n"); got != want {
		a.T.Errorf("answered %s\nwant     %s", got, want)
	}
	return a
}

// Decode reads the body as JSON.
func (a Response) Decode(value any) Response {
	a.T.Helper()
	if err := json.Unmarshal([]byte(a.Body), value); err != nil {
		a.T.Fatalf("%v: %s", err, a.Body)
	}
	return a
}

// Without removes fields with a number, which must not be the first ones.
func (a Response) Without(fields ...string) Response {
	a.Body = regexp.MustCompile(`,"(`+strings.Join(fields, "|")+`)":-?\d+`).ReplaceAllString(a.Body, "")
	return a
}

// Mask replaces the numbers of the named fields by #.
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
