package api

import (
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// nodePath is the path prefix of the compatibility routes for clients of the Node.js service that
// Holdfast replaces. The routes behave like /lock, /unlock and /check, but use the body formats
// described in docs/legacy-api.md and implemented in package wire.
const nodePath = "/api/"

// nodeRoute returns the handler function of the compatibility route for op.
func nodeRoute(op wire.Op) func(*Handler, *exchange) error {
	return func(h *Handler, x *exchange) error {
		text, err := h.readBody(x)
		if err != nil {
			return err
		}
		mediaType, _, _ := strings.Cut(x.request.Header.Get("Content-Type"), ";")
		form := strings.EqualFold(strings.TrimSpace(mediaType), "application/x-www-form-urlencoded")
		body, err := wire.DecodeNode(text, op, form)
		if err != nil {
			return err
		}
		if op == wire.OpUnlock && len(body.Tokens) == 0 {
			// Clients of the legacy Node.js API send an unlock even if their lock request was
			// rejected. That unlock has no tokens, so report success without doing anything.
			x.out = wire.AppendUnlocked(x.out, nil, nil)
			return nil
		}
		if err := h.run(x, &body); err != nil || op != wire.OpLock {
			return err
		}
		x.out = wire.AppendNodeGrant(x.out[:0], x.granted)
		return nil
	}
}

// appendError replaces x.out with an error response in the format of the route, and returns the
// HTTP status. The compatibility routes report "locked" with status 200.
func (x *exchange) appendError(e *holdfast.Error) (status int) {
	x.out = x.out[:0]
	if x.route != nil && strings.HasPrefix(x.route.path, nodePath) {
		switch e.Code {
		case holdfast.CodeLocked:
			x.out = wire.AppendNodeLocked(x.out)
			return 200
		case holdfast.CodeInvalid:
			x.out = wire.AppendNodeError(x.out, e)
			return 400
		}
	}
	x.out = wire.AppendError(x.out, e)
	return wire.Status(e.Code)
}
