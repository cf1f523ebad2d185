package httpserver

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"

	"holdfast"
	"holdfast/internal/wire"
)

// A request that is malformed or has an oversized header never reaches a Handler. net/http rejects
// it with a built-in plain-text response, which it sends in a single write. conn.Write recognizes
// that response and sends JSON instead, so that all error responses have the same format.

// builtinErrorHeader is the header block of net/http's built-in error responses. A response from a
// Handler differs, because it also has a Date header.
var builtinErrorHeader = []byte("\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n")

// builtinErrorStatus returns the status code of p if p is one of net/http's built-in error
// responses, and zero otherwise.
//
// It checks all of p, not only the start. A long response is sent in several writes, and one of
// them can start in the middle of a lock's note. A note is arbitrary text from a client, so it can
// look like the start of an error response.
func builtinErrorStatus(p []byte) int {
	const line = "HTTP/1.1 400 "
	if len(p) < len(line) || string(p[:7]) != "HTTP/1." {
		return 0
	}
	status, err := strconv.Atoi(string(p[9:12]))
	end := bytes.IndexByte(p, '\r')
	if err != nil || status < 400 || end < len(line) {
		return 0
	}
	reason, rest := p[9:end], p[end:]
	switch body, own := bytes.CutPrefix(rest, builtinErrorHeader); {
	case own && (bytes.Equal(body, reason) || string(body) == "Unsupported transfer encoding"):
		return status
	// The response to an unsupported Expect header has a different form, with an empty body. It
	// must come from net/http, because no Handler responds with status 417.
	case string(reason) == "417 Expectation Failed" && bytes.Index(rest, endOfHeader) == len(rest)-len(endOfHeader):
		return status
	}
	return 0
}

var endOfHeader = []byte("\r\n\r\n")

func builtinErrorAsJSON(status int, p []byte, maxHeaderBytes int) []byte {
	e := &holdfast.Error{Code: holdfast.CodeInvalid}
	switch status {
	case http.StatusRequestHeaderFieldsTooLarge:
		e.Code = holdfast.CodeTooLarge
		e.Message = fmt.Sprintf("header: larger than %d bytes", maxHeaderBytes)
	case http.StatusNotImplemented:
		e.Message = "Transfer-Encoding: only chunked is supported"
	case http.StatusHTTPVersionNotSupported:
		e.Message = "only HTTP/1.0 and HTTP/1.1 are supported"
	case http.StatusExpectationFailed:
		e.Message = "Expect: only 100-continue is supported"
	default:
		e.Message = "malformed HTTP request"
		if _, detail, ok := bytes.Cut(p[:bytes.IndexByte(p, '\r')], []byte(": ")); ok {
			e.Message += ": " + string(detail)
		}
	}
	return wire.RawHTTPError(status, e)
}
