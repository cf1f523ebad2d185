package api

import (
	"net/http"
	"strconv"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/wire"
)

// ownLength is the size of the largest answer for which net/http sets Content-Length by itself: it buffers that much.
const autoLengthLimit = 2048

// Values of Content-Type. Requests share them, so they must not be changed.
var (
	typeJSON = []string{"application/json"}
	typeText = []string{"text/plain; charset=utf-8"}
	typeYAML = []string{"application/yaml"}
)

type exchange struct {
	writer  http.ResponseWriter
	request *http.Request

	key   string            // from the path, if the route has a {key} or {id}
	query map[string]string // the parameters of the query

	caller *auth.Caller // nil if the route is public, or there is no access control

	out []byte // the body of the answer

	granted []holdfast.Token // of a lock request

	contentType          []string
	waited               bool // the request had to wait
	unambiguouslyChunked bool // the body is chunked, and its length is not given in another way

	began     time.Time
	route     *route // nil until it is found
	operation string // the name of the request in metrics
	id        string // the X-Request-Id; empty if there is none
	status    int    // of the answer; zero until its header is sent
	outcome   string // in metrics; see record
}

func newExchange(w http.ResponseWriter, r *http.Request) *exchange {
	return &exchange{writer: w, request: r, contentType: typeJSON, began: time.Now(), operation: calls.OperationNone}
}

// write sends the answer in x.out.
func (x *exchange) write(status int) {
	if &x.contentType[0] == &typeJSON[0] {
		x.out = append(x.out, '\n')
	}
	header := x.writer.Header()
	header["Content-Type"] = x.contentType
	if len(x.out) > autoLengthLimit || x.waited { // a late answer is flushed, so that net/http does not know its length
		header.Set("Content-Length", strconv.Itoa(len(x.out)))
	}
	x.writeHeader(status)
	if x.waited {
		x.setWriteTimeout(httpserver.WriteTimeout)
		defer x.setWriteTimeout(0)
		defer x.flush()
	}
	_, _ = x.writer.Write(x.out) // an error means that the client has disconnected
}

func (x *exchange) flush() bool { return http.NewResponseController(x.writer).Flush() == nil }

// begin sends the header. After that the answer cannot become a refusal.
func (x *exchange) writeHeader(status int) {
	x.status = status
	x.writer.WriteHeader(status)
}

// setWriteTimeout sets how long the next write may take over HTTP/2; zero means no limit. The deadline of the connection is not
// enough there: a client can read, but hold up a single answer by not opening its window. Before the first call, the WriteTimeout
// of the server applies, counted from the request. After the flush the limit must be removed, or net/http would apply it even
// though the answer has ended.
func (x *exchange) setWriteTimeout(maxTime time.Duration) {
	if x.request.ProtoMajor < 2 {
		return
	}
	var until time.Time
	if maxTime > 0 {
		until = time.Now().Add(maxTime)
	}
	_ = http.NewResponseController(x.writer).SetWriteDeadline(until)
}

// answered reports whether the header of the answer has been sent.
func (x *exchange) headerSent() bool { return x.status != 0 }

// startEndless sends the header of an answer of unknown length. The caller writes the body with send;
// an error after this aborts the answer.
func (x *exchange) startStreaming(contentType []string) {
	x.writer.Header()["Content-Type"] = contentType
	x.writer.Header()["X-Accel-Buffering"] = unbuffered
	x.writeHeader(http.StatusOK)
	x.send(nil)
}

var (
	noStore    = []string{"no-store"}
	unbuffered = []string{"no"} // otherwise nginx buffers 4 KiB of events
	bearer     = []string{`Bearer realm="holdfast"`}
)

// send writes a part of an answer of unknown length, and flushes it. It returns false when the client has disconnected, or has not
// read for too long.
func (x *exchange) send(b []byte) bool {
	x.setWriteTimeout(httpserver.WriteTimeout)
	defer x.setWriteTimeout(0)
	_, err := x.writer.Write(b)
	return err == nil && x.flush()
}

func (x *exchange) writeError(e *holdfast.Error) {
	if seconds := wire.RetryAfter(e); seconds > 0 {
		x.writer.Header().Set("Retry-After", strconv.FormatInt(seconds, 10))
	}
	if e.Code == holdfast.CodeUnauthenticated {
		x.writer.Header()["Www-Authenticate"] = bearer
	}
	x.contentType = typeJSON
	x.outcome = string(e.Code)
	x.write(x.appendError(e))
}
