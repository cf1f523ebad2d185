package rpc

import (
	"context"
	"net/http"
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// nodePath is where a server has the calls of the Node service, which Holdfast replaces. Its lock
// request would be carried out there, and its answer not understood.
const nodePath = "/api/"

// checkPath asks a server whose URL ends in /api for a ping before its first call: a proxy may
// have the lock service there, but the calls of the Node service include none.
func (e *endpoint) checkPath(ctx context.Context) *failure {
	if e.pathKnown.Load() || !strings.HasSuffix(e.url.Path, nodePath) {
		return nil
	}
	response, body, failed := e.ping(ctx)
	switch {
	case failed != nil:
		return failed
	case response.StatusCode == http.StatusOK && strings.TrimSpace(string(body)) == "pong":
		e.pathKnown.Store(true)
		return nil
	case response.StatusCode == http.StatusNotFound && wire.ReadError(body).Code == holdfast.CodeNotFound:
		failed = wrongURLFailure(e.url, "leave out /api: that has only the calls of the Node service")
	default:
		failed = unexpectedResponse(e.url, response.StatusCode, body)
		failed.Message += "; is it at the URL without /api?"
	}
	failed.OutcomeUnknown = false // the call was not sent
	return failed
}
