package api

import (
	"context"
	"net/http"

	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/wire"
)

// detachedContext is the context of a request that must complete even if its client disconnects.
// Its cancellation comes from the embedded server context, and its values come from the request
// context.
type detachedContext struct {
	context.Context
	request context.Context
}

func (l detachedContext) Value(key any) any {
	if value := l.Context.Value(key); value != nil {
		// The server context must take precedence. When a child context is created,
		// context.WithCancel calls Value to find the ancestor whose cancellation the child
		// inherits. If it found the request context, a client disconnect would cancel the child.
		return value
	}
	return l.request.Value(key)
}

// revokeIfUndelivered arranges for the grant in x to be revoked if the response does not reach the
// client (rule 9 in internal/README.md). If the client is already known to be disconnected, it
// revokes the grant and aborts the request.
func (h *Handler) revokeIfUndelivered(x *exchange, body *wire.Request) {
	grant := delivery.Grant{UID: body.UID, Request: body.RequestID, Tokens: x.granted}
	if !httpserver.RevokeIfUndelivered(x.request.Context(), h.revokeUndelivered, grant) {
		h.revokeUndelivered(grant)
		panic(http.ErrAbortHandler)
	}
}
