package api

import (
	"crypto/rand"
	"net/http"
	"strings"

	"holdfast/internal/wire"
)

// maxRequestID is the maximum length of the X-Request-Id of a client in bytes.
const maxRequestID = 128

// Headers in the canonical form of net/http.
const (
	headerService     = "Holdfast-Service" // see Options.ServiceName
	headerRequestID   = "X-Request-Id"
	headerTraceparent = "Traceparent"
)

// requestID returns the id of the request. If there is none it makes a new one, which is in the answer too unless that has begun.
// So a request without an id gets one only when something is logged about it: a new one for each request would cost too much.
func (x *exchange) requestID() string {
	if x.id == "" {
		x.setRequestID(rand.Text())
	}
	return x.id
}

func (x *exchange) setRequestID(id string) {
	x.id = id
	x.writer.Header()[headerRequestID] = []string{id}
}

// givenID returns the X-Request-Id, or else the trace-id in the Traceparent; empty if there is neither. It ignores malformed
// values: a header that a proxy has added must not make a lock fail.
func clientRequestID(header http.Header) string {
	if ids := header[headerRequestID]; len(ids) == 1 && validRequestID(ids[0]) {
		return ids[0]
	}
	if parents := header[headerTraceparent]; len(parents) == 1 {
		return wire.TraceID(parents[0])
	}
	return ""
}

// validRequestID reports whether id has 1 to maxRequestID visible ASCII characters.
func validRequestID(id string) bool {
	invisible := func(r rune) bool { return r <= ' ' || r > '~' }
	return id != "" && len(id) <= maxRequestID && !strings.ContainsFunc(id, invisible)
}
