package rpc

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// A proxy, a login page or another service may answer in place of a lock service: traefik answers
// all paths with status 404 while it learns of a new server. Such an answer does not tell the outcome
// of the request, so the call is sent again as if there had been none.

// isAnswer reports whether a body with status 200 may be the answer of a lock service.
func (c *Call) isExpectedBody(body []byte) bool {
	return c.ResponseField == "" ||
		bytes.HasPrefix(bytes.TrimLeft(body, " \t\r\n"), []byte("{")) && bytes.Contains(body, []byte(`"`+c.ResponseField+`"`))
}

// isRefusal reports whether an answer with this status and error comes from a lock service. Other
// services have errors in JSON as well, such as "Not Found".
func isServiceError(status int, e *holdfast.Error) bool {
	switch {
	case e.Cause != nil || status < http.StatusBadRequest:
		return false
	case status >= http.StatusInternalServerError:
		return e.Code == holdfast.CodeUnavailable
	}
	return !strings.ContainsFunc(string(e.Code), func(r rune) bool { return r != '_' && (r < 'a' || r > 'z') })
}

// foreign is the failure of an attempt that another service has answered.
func unexpectedResponse(server *url.URL, status int, body []byte) *failure {
	e := wire.ReadError(nil)
	e.Message = fmt.Sprintf("%s: the answer, status %d, is not that of a lock service", server.Host, status)
	if status == http.StatusBadRequest && server.Scheme == "http" && bytes.Contains(body, []byte("HTTPS")) {
		e.Message += "; is it at https://?"
	}
	e.RetryAfter = 0
	return &failure{Error: e, retry: true}
}

// wrongURL is why a server cannot be used at its URL.
type wrongURL string

func (w wrongURL) Error() string { return string(w) }

// atWrongURL is the failure of an attempt that no repetition cures, since the URL of the server is wrong.
func wrongURLFailure(server *url.URL, hint string) *failure {
	e := holdfast.Unavailable(wrongURL(hint), "%s: %s", server.Host, hint)
	e.RetryAfter = 0
	return &failure{Error: e, retry: true, permanent: true}
}

// redirected returns the failure of an attempt that was answered with a redirect, or nil if it
// was not. The client does not follow it: other addresses must not get the token.
func redirected(server *url.URL, call *Call, response *http.Response) *failure {
	location := response.Header.Get("Location")
	if response.StatusCode < http.StatusMultipleChoices || response.StatusCode >= http.StatusBadRequest || location == "" {
		return nil
	}
	target, err := server.Parse(location)
	if err != nil {
		return nil
	}
	target.User, target.RawQuery, target.Fragment = nil, "", "" // they may be secret
	switch response.StatusCode {
	case http.StatusMovedPermanently, http.StatusPermanentRedirect:
		target.Path, target.RawPath = strings.TrimSuffix(target.Path, call.Path), ""
		return wrongURLFailure(server, "it has moved; its URL is "+target.String())
	}
	failed := unexpectedResponse(server, response.StatusCode, nil)
	failed.Message += "; it leads to " + target.String()
	return failed
}

// withRetryAfter adds what the header of an answer says.
func (f *failure) withRetryAfter(seconds int64) *failure {
	if seconds > 0 && seconds < 1<<30 {
		f.RetryAfter = time.Duration(seconds) * time.Second
	}
	return f
}
