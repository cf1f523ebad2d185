package rpc

import (
	"context"
	"net/http"
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// nodePath is the URL path under which a server emulates the API of the legacy Node.js lock
// service. A lock request sent there would be executed, but this client would not understand the
// response.
const nodePath = "/api/"

// checkPath returns a failure if the server's URL wrongly points to the legacy Node.js API at
// nodePath. A URL that ends in /api is not always wrong, because a proxy may serve the regular API
// under that path. checkPath tells the two apart with a ping, which only the regular API supports.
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
