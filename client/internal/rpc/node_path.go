package rpc

import (
	"context"
	"net/http"
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// nodePath is the path under which a server emulates the legacy Node service. A lock request sent
// there would be executed, but this client would not understand the response.
const nodePath = "/api/"

// checkPath detects a server URL that wrongly points to nodePath. If the URL ends in /api, it pings
// the server before the first call. The legacy Node API has no ping route, so the ping fails there.
// The ping succeeds if a proxy serves the regular API under /api, which is allowed.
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
