package httpserver

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"

	"holdfast"
	"holdfast/internal/wire"
)

// A malformed request, or one with too large a header, never reaches a Handler: net/http refuses it by itself, in plain text. It
// does so in one write to the connection, and conn replaces that text by JSON, like that of all other refusals.

// ownHeader is in every refusal that net/http writes by itself. An answer of a Handler has a Date as well.
var builtinErrorHeader = []byte("\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n")

// ownRefusal returns the status of p if p is a refusal by net/http itself, and zero otherwise. It compares the whole of p: a
// later part of an answer can begin with any text that a client has put into a note.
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
	// net/http refuses an Expect header that it does not support without a body. No Handler answers with this status.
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
		e.Message = "Transfer-Encoding: only chunked is understood"
	case http.StatusHTTPVersionNotSupported:
		e.Message = "only HTTP/1.0 and HTTP/1.1 are understood"
	case http.StatusExpectationFailed:
		e.Message = "Expect: only 100-continue is understood"
	default:
		e.Message = "malformed HTTP request"
		if _, detail, ok := bytes.Cut(p[:bytes.IndexByte(p, '\r')], []byte(": ")); ok {
			e.Message += ": " + string(detail)
		}
	}
	return wire.RawHTTPError(status, e)
}
