package api

import (
	"crypto/rand"
	"net/http"
	"strings"

	"holdfast/internal/wire"
)

// maxRequestID is the maximum length in bytes of an X-Request-Id that a client supplies.
const maxRequestID = 128

// Header names, in net/http's canonical form.
const (
	headerService     = "Holdfast-Service" // see Options.ServiceName
	headerRequestID   = "X-Request-Id"
	headerTraceparent = "Traceparent"
)

// requestID returns the request's ID, generating one if necessary. A generated ID is also added to
// the response header, unless the header has already been sent. Generating an ID for every request
// would be too expensive, so this method is called only when something is logged.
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

// clientRequestID returns the X-Request-Id header, or else the trace ID from the Traceparent
// header, or else "". It ignores malformed values, because a header added by a proxy must not make
// a lock request fail.
func clientRequestID(header http.Header) string {
	if ids := header[headerRequestID]; len(ids) == 1 && validRequestID(ids[0]) {
		return ids[0]
	}
	if parents := header[headerTraceparent]; len(parents) == 1 {
		return wire.TraceID(parents[0])
	}
	return ""
}

// validRequestID reports whether id consists of 1 to maxRequestID visible ASCII characters.
func validRequestID(id string) bool {
	invisible := func(r rune) bool { return r <= ' ' || r > '~' }
	return id != "" && len(id) <= maxRequestID && !strings.ContainsFunc(id, invisible)
}
