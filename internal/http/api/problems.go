package api

import (
	"encoding/json"

	"holdfast/internal/access/auth"
	"holdfast/internal/locks/problems"
)

// problems handles GET /problems. Unlike the other routes that need a caller, it also responds
// before the store is open.
func (h *Handler) problems(x *exchange) error {
	var state problems.State
	if h.options.State != nil {
		state = h.options.State(x.request.Context())
	}
	switch {
	case h.stopping.Err() != nil:
		state.NotReady = errStopping.Message
	case h.service == nil:
		state.NotReady = h.startingError().Message
	}
	details := x.caller == nil || x.caller.AuthorizeService(auth.Metrics) == nil
	body, err := json.Marshal(state.Response(details))
	x.out = append(x.out, body...)
	return err
}
