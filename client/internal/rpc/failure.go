package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// errSilent is the cause of a failure when a server has sent nothing for too long.
var errSilent = errors.New("nothing was received from it")

// errReplaced closes a silent stream whose race has a winner.
var errReplaced = fmt.Errorf("%w, but a new connection works", errSilent)

// noResponse returns the failure for an attempt that got no response.
func noResponse(server *url.URL, cause error) *failure {
	why := cause.Error()
	if errors.Is(cause, context.DeadlineExceeded) {
		why = "the request timed out"
	}
	known, transient := diagnose(cause)
	if known != "" {
		why = known
	} else if strings.Contains(why, "refused") {
		why += messages.IsItRunning
	}
	e := messages.NoResponse(cause, server.Host, why)
	e.RetryAfter = 0
	// If the dial failed, the server cannot have received the request.
	op, ok := errors.AsType[*net.OpError](cause)
	e.OutcomeUnknown = !ok || op.Op != "dial"
	return &failure{Error: e, retry: true, permanent: known != "" && !transient}
}

// failureFromResponse returns the failure for an HTTP response that is not the successful result of
// call.
func failureFromResponse(server *url.URL, call *Call, response *http.Response, body []byte) *failure {
	if failed := redirected(server, call, response); failed != nil {
		return failed
	}
	seconds, _ := strconv.ParseInt(response.Header.Get("Retry-After"), 10, 64)
	return failureFromStatus(server, response.StatusCode, seconds, body)
}

// awaitsWeights reports whether the service cannot grant its first weighted lock yet, because a node
// is down or has yet to confirm the level.
func (f *failure) awaitsWeights() bool {
	return messages.IsWeightsUnavailable(f.Error)
}

// failureFromStatus decodes an error response. A body that is not a lock server's error yields an
// unexpectedResponse failure.
func failureFromStatus(server *url.URL, status int, retryAfter int64, body []byte) *failure {
	e := wire.ReadError(body)
	if !isServiceError(status, e) {
		return unexpectedResponse(server, status, body).withRetryAfter(retryAfter)
	}
	if e.Message == "" { // a lock server always sends a message
		e.Message = fmt.Sprintf("%s: the response (status %d, error %.64q) is not from a lock service", server.Host, status, e.Code)
	}
	if messages.IsUnknownName(e) {
		e.Message += "; if the server is older than this client, upgrade it"
	}
	// During a rolling change to TLS or to new access tokens, another server may still accept the
	// client.
	denied := status == http.StatusUnauthorized || status == http.StatusBadRequest && messages.IsTLSRequired(e)
	failed := &failure{Error: e, retry: e.Busy || status >= http.StatusInternalServerError || denied, accessDenied: denied}
	if failed.awaitsWeights() {
		// The server is healthy, and the others would respond in the same way.
		failed.allServers, failed.excused = true, true
	}
	return failed.withRetryAfter(retryAfter)
}
