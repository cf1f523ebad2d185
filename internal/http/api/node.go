package api

import (
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// nodePath is the prefix of the paths for clients of the Node service that Holdfast replaces. The calls are those of /lock,
// /unlock and /check with other bodies, which docs/node.md describes and internal/wire reads and writes.
const nodePath = "/api/"

// nodeRoute returns the function of a route for such clients.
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
			// These clients unlock even if they were refused, and have no tokens then.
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

// appendRefusal replaces x.out by a refusal, in the format of the route, and returns its
// status. For clients of the Node service, "locked" is not an error.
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
