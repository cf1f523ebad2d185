package rpc

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// errSilent is why a server that says nothing counts as unreachable.
var errSilent = errors.New("nothing was received from it")

// noAnswer is the failure of an attempt without an answer.
func noResponse(server *url.URL, cause error) *failure {
	why := cause.Error()
	if errors.Is(cause, context.DeadlineExceeded) {
		why = "it takes too long"
	}
	known, transient := diagnose(cause)
	if known != "" {
		why = known
	} else if strings.Contains(why, "refused") {
		why += "; is it running there (holdfast serve)?"
	}
	e := holdfast.Unavailable(cause, "%s does not answer: %s", server.Host, why)
	e.RetryAfter = 0
	// Without a connection the server has not received the request.
	op, ok := errors.AsType[*net.OpError](cause)
	e.OutcomeUnknown = !ok || op.Op != "dial"
	return &failure{Error: e, retry: true, permanent: known != "" && !transient}
}

func failureFromResponse(server *url.URL, call *Call, response *http.Response, body []byte) *failure {
	if failed := redirected(server, call, response); failed != nil {
		return failed
	}
	seconds, _ := strconv.ParseInt(response.Header.Get("Retry-After"), 10, 64)
	return failureFromStatus(server, response.StatusCode, seconds, body)
}

// refused reads a refusal, and takes anything else for the answer of another service.
func failureFromStatus(server *url.URL, status int, retryAfter int64, body []byte) *failure {
	e := wire.ReadError(body)
	if !isServiceError(status, e) {
		return unexpectedResponse(server, status, body).withRetryAfter(retryAfter)
	}
	if e.Code == holdfast.CodeInvalid && strings.HasPrefix(e.Message, "unknown ") {
		e.Message += "; if the server is older than this client, upgrade it"
	}
	// Servers are changed one after the other: to TLS, or to new access tokens.
	denied := status == http.StatusUnauthorized || status == http.StatusBadRequest && strings.Contains(e.Message, "this port speaks TLS")
	failed := &failure{Error: e, retry: e.Busy || status >= http.StatusInternalServerError || denied, accessDenied: denied}
	return failed.withRetryAfter(retryAfter)
}
