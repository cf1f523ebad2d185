package api

import (
	"context"
	"net/http"

	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/wire"
)

// lasting is the context of a request that is carried out even if its client leaves. It has the values of the request,
// and ends with the server.
type detachedContext struct {
	context.Context
	request context.Context
}

func (l detachedContext) Value(key any) any {
	if value := l.Context.Value(key); value != nil {
		return value // package context looks up its own values in this way, to find the context that ends another
	}
	return l.request.Value(key)
}

// revokeIfUnread lets the grant to a request be revoked if the answer does not reach the client (rule 9).
func (h *Handler) revokeIfUndelivered(x *exchange, body *wire.Request) {
	grant := delivery.Grant{UID: body.UID, Request: body.RequestID, Tokens: x.granted}
	if !httpserver.RevokeIfUndelivered(x.request.Context(), h.revokeUndelivered, grant) {
		h.revokeUndelivered(grant)
		panic(http.ErrAbortHandler)
	}
}
