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

// autoLengthLimit is the size of net/http's response buffer. net/http sets Content-Length
// automatically only if the whole response fits in that buffer.
const autoLengthLimit = 2048

// Content-Type header values. All requests share these slices, so they must not be modified.
var (
	typeJSON = []string{"application/json"}
	typeText = []string{"text/plain; charset=utf-8"}
	typeYAML = []string{"application/yaml"}
)

// exchange holds the state of one HTTP request and its response.
type exchange struct {
	writer  http.ResponseWriter
	request *http.Request

	key   string            // the path segment that matched {key} or {id}, if any
	query map[string]string // the query parameters

	caller *auth.Caller // nil if the route is public or access control is off

	out []byte // the response body

	granted []holdfast.Token // the tokens that a lock request was granted

	contentType          []string
	waited               bool // the request had to wait
	unambiguouslyChunked bool // see httpserver.IsUnambiguouslyChunked

	began     time.Time
	route     *route // nil until a route has matched
	operation string // operation label in metrics
	id        string // the X-Request-Id, or empty
	status    int    // response status; zero until the header is sent
	outcome   string // outcome label in metrics; see Handler.record
}

func newExchange(w http.ResponseWriter, r *http.Request) *exchange {
	return &exchange{writer: w, request: r, contentType: typeJSON, began: time.Now(), operation: calls.OperationNone}
}

// write sends a response with the given status and the body in x.out.
func (x *exchange) write(status int) {
	if &x.contentType[0] == &typeJSON[0] {
		x.out = append(x.out, '\n')
	}
	header := x.writer.Header()
	header["Content-Type"] = x.contentType
	// Set Content-Length explicitly when net/http would omit it. That happens if the response is
	// large, or if it is flushed early. The code below flushes early when x.waited is true.
	if len(x.out) > autoLengthLimit || x.waited {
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

// writeHeader sends the response header. After that, an error can no longer be reported to the
// client.
func (x *exchange) writeHeader(status int) {
	x.status = status
	x.writer.WriteHeader(status)
}

// setWriteTimeout limits how long the next write of an HTTP/2 response may take. Zero removes the
// limit. The initial limit is http.Server.WriteTimeout, measured from the start of the request.
//
// HTTP/2 needs a limit per response, because a client can use flow control to stall one response
// while it keeps reading the connection. For HTTP/1 the connection's write deadline is enough, and
// setWriteTimeout does nothing.
//
// The caller must remove the limit after flushing. If the limit stays set, net/http aborts the
// response when the time is up, even though the write has completed.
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

// headerSent reports whether the response header has been sent.
func (x *exchange) headerSent() bool { return x.status != 0 }

// startStreaming sends the header of a response of unknown length. The caller writes the body with
// x.send. An error after this point aborts the response.
func (x *exchange) startStreaming(contentType []string) {
	x.writer.Header()["Content-Type"] = contentType
	x.writer.Header()["X-Accel-Buffering"] = unbuffered
	x.writeHeader(http.StatusOK)
	x.send(nil)
}

var (
	noStore = []string{"no-store"}
	// unbuffered is the value of the X-Accel-Buffering header. Without that header, nginx holds
	// back up to 4 KiB of events.
	unbuffered = []string{"no"}
	bearer     = []string{`Bearer realm="holdfast"`}
)

// send writes and flushes part of a streaming response. It returns false if the client has
// disconnected or the write timed out.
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
