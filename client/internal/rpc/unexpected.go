package rpc

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/wire"
)

// A proxy, a login page or another service may respond instead of a lock server. For example,
// Traefik returns 404 for all paths while it discovers a new server. Such a response says nothing
// about the request's outcome, so the call is retried as if there had been no response.

// isExpectedBody reports whether the body of a 200 response looks like a lock server's response to
// this call.
func (c *Call) isExpectedBody(body []byte) bool {
	return c.ResponseField == "" ||
		bytes.HasPrefix(bytes.TrimLeft(body, " \t\r\n"), []byte("{")) && bytes.Contains(body, []byte(`"`+c.ResponseField+`"`))
}

// decode sets Grant or Extension from the body of a 200 response. It reports whether the lock tokens
// in the response are those that a lock server could have returned for this call.
func (c *Call) decode(body []byte) bool {
	var err error
	switch c.Op {
	case wire.OpLock:
		c.Grant, err = wire.ReadGrantOf(body, c.Lock.Keys)
		return err == nil && slices.EqualFunc(c.Grant.Tokens, c.Lock.Keys, func(token holdfast.Token, ask holdfast.Ask) bool {
			return token.Key == ask.Key && token.Version > 0
		})
	case wire.OpExtend:
		c.Extension, err = wire.ReadExtension(body)
		isForeign := func(token holdfast.Token) bool {
			return token.Version == 0 || c.Extend.Tokens != nil && !slices.Contains(c.Extend.Tokens, token)
		}
		isOmitted := func(token holdfast.Token) bool {
			return !slices.Contains(c.Extension.Tokens, token) && !slices.Contains(c.Extension.Lost, token)
		}
		return err == nil && !slices.ContainsFunc(c.Extension.Tokens, isForeign) && !slices.ContainsFunc(c.Extend.Tokens, isOmitted)
	}
	return true
}

// isServiceError reports whether an error response with this status and decoded error came from a
// lock server. Other services also return JSON errors, but with codes such as "Not Found".
func isServiceError(status int, e *holdfast.Error) bool {
	switch {
	case e.Cause != nil || status < http.StatusBadRequest:
		return false
	case status >= http.StatusInternalServerError:
		return e.Code == holdfast.CodeUnavailable
	case status == http.StatusTooManyRequests:
		return e.Code == holdfast.CodeLimit
	}
	return !strings.ContainsFunc(string(e.Code), func(r rune) bool { return r != '_' && (r < 'a' || r > 'z') })
}

// unexpectedResponse returns the failure for a response that did not come from a lock server.
func unexpectedResponse(server *url.URL, status int, body []byte) *failure {
	e := wire.ReadError(nil)
	e.Message = fmt.Sprintf("%s: the response (status %d) is not from a lock service", server.Host, status)
	if status == http.StatusBadRequest && server.Scheme == "http" && bytes.Contains(body, []byte("HTTPS")) {
		e.Message += "; is it at https://?"
	}
	e.RetryAfter = 0
	return &failure{Error: e, retry: true}
}

// wrongURL is an error that explains why a server's URL is wrong.
type wrongURL string

func (w wrongURL) Error() string { return string(w) }

// wrongURLFailure returns the permanent failure for a server whose URL is wrong. hint tells the
// user how to fix it.
func wrongURLFailure(server *url.URL, hint string) *failure {
	e := holdfast.Unavailable(wrongURL(hint), "%s: %s", server.Host, hint)
	e.RetryAfter = 0
	return &failure{Error: e, retry: true, permanent: true}
}

// redirected returns the failure for a redirect response, or nil if response is not a redirect. The
// client never follows redirects, because the access token must not be sent to other addresses.
func redirected(server *url.URL, call *Call, response *http.Response) *failure {
	location := response.Header.Get("Location")
	if response.StatusCode < http.StatusMultipleChoices || response.StatusCode >= http.StatusBadRequest || location == "" {
		return nil
	}
	target, err := server.Parse(location)
	if err != nil {
		return nil
	}
	target.User, target.RawQuery, target.Fragment = nil, "", "" // these may contain secrets
	switch response.StatusCode {
	case http.StatusMovedPermanently, http.StatusPermanentRedirect:
		target.Path, target.RawPath = strings.TrimSuffix(target.Path, call.Path), ""
		return wrongURLFailure(server, "it has moved; its URL is "+target.String())
	}
	failed := unexpectedResponse(server, response.StatusCode, nil)
	failed.Message += "; it leads to " + target.String()
	return failed
}

// withRetryAfter sets f.RetryAfter from a Retry-After value in seconds, if that is in range, and
// returns f.
func (f *failure) withRetryAfter(seconds int64) *failure {
	if seconds > 0 && seconds < 1<<30 {
		f.RetryAfter = time.Duration(seconds) * time.Second
	}
	return f
}

// minHiddenToken is the length below which an access token may be an ordinary part of a message.
const minHiddenToken = 8

// hide removes the access token from the message, because a gateway may quote the credentials that
// it rejects.
func (f *failure) hide(token string) {
	if len(token) >= minHiddenToken && strings.Contains(f.Message, token) {
		f.Message = strings.ReplaceAll(f.Message, token, "[access token]")
	}
}
