package api

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// typicalResponse is a size in bytes that is enough for the response to most calls.
const typicalResponse = 128

func callRoute(op wire.Op, allowed wire.Fields) func(*Handler, *exchange) error {
	return func(h *Handler, x *exchange) error {
		text, err := h.readBody(x)
		if err != nil {
			return err
		}
		body, err := wire.Decode(text, allowed)
		if err != nil {
			return err
		}
		body.Op = op
		x.out = slices.Grow(x.out, typicalResponse)
		x.operation = calls.Operation(&body)
		return h.run(x, &body)
	}
}

// run executes a lock, unlock, extend or check request, and appends the response to x.out.
func (h *Handler) run(x *exchange, body *wire.Request) (err error) {
	ctx := x.request.Context()
	// FailureCause is set only on the peer port, which receives the requests that other nodes
	// forward. The forwarding node takes care of withdrawals and undelivered grants, so this server
	// only has to execute the call.
	if h.options.FailureCause != nil {
		ctx, release := httpserver.WithFailureCause(ctx, h.options.FailureCause)
		defer release()
		return h.call(ctx, x, body)
	}
	if body.Op != wire.OpLock {
		return h.call(ctx, x, body)
	}
	if body.Wait > 0 && httpserver.ClientHalfClosed(ctx) {
		// The client has closed its sending side and may be gone, so do not let the request wait in
		// the queue. Still try to grant it immediately, because the client may be reading the
		// response.
		body.Wait = 0
	}
	if ids := x.request.Header[headerRequest]; len(ids) > 0 && ids[0] != "" {
		if body.RequestID, err = wire.ReadRequestID(headerRequest, ids[0]); err != nil {
			return err
		}
		err = h.callWithID(x, body)
	} else {
		err = h.call(ctx, x, body)
	}
	if err == nil {
		h.revokeIfUndelivered(x, body)
	}
	return err
}

// call executes the decoded request in body and waits for its result. The caller must ensure that
// ctx is cancelled when the client disconnects.
func (h *Handler) call(ctx context.Context, x *exchange, body *wire.Request) error {
	next, err := h.startCall(ctx, x, body)
	if next == nil {
		return err
	}
	return x.finishCall(ctx, next)
}

// startCall runs a call until it completes or may have to wait in the queue. In the second case,
// startCall returns the next step, which the caller must pass to x.finishCall.
func (h *Handler) startCall(ctx context.Context, x *exchange, body *wire.Request) (next calls.Step, err error) {
	if h.startIgnoresDisconnect(x) {
		ctx = detachedContext{h.serving, ctx}
	}
	out, pending, err := h.calls.Do(ctx, body, x.out)
	x.out, x.granted = out, pending.Granted
	return pending.Finish, err
}

// startIgnoresDisconnect reports whether h.startCall must continue even if the client appears to
// have disconnected.
//
// An HTTP/1 client may have closed only its sending side, and may still read the response. If it
// really has disconnected, revokeIfUndelivered revokes any grant later. A wait in the queue, which
// runs in x.finishCall, does not ignore disconnects.
func (h *Handler) startIgnoresDisconnect(x *exchange) bool {
	return x.request.ProtoMajor == 1 && h.options.FailureCause == nil
}

// finishCall runs the remaining steps of a call that has to wait, starting with next.
func (x *exchange) finishCall(ctx context.Context, next calls.Step) (err error) {
	x.waited = true
	x.setWriteTimeout(0)
	pending := calls.Pending{Finish: next}
	for pending.Finish != nil {
		x.out, pending, err = pending.Finish(ctx, x.out)
	}
	x.granted = pending.Granted
	return err
}

// list handles GET /locks.
func (h *Handler) list(x *exchange) error {
	limit, err1 := x.number("limit", holdfast.MaxPage)
	waiters, err2 := x.number("waiters", holdfast.MaxPage)
	waited, err3 := x.boolean("waited")
	uid, err4 := x.uid()
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return err
	}
	req, err := holdfast.ListRequest{
		Prefix:  x.query["prefix"],
		UID:     uid,
		Waited:  waited,
		Limit:   int(limit),
		After:   x.query["after"],
		Waiters: int(waiters),
		Search:  x.query["search"],
		Sort:    holdfast.Sort(x.query["sort"]),
	}.Normal()
	if err != nil {
		return err
	}
	var page holdfast.Page
	ctx := x.request.Context()
	if key, given := x.query["key"]; given {
		page, err = h.listKey(ctx, key, req)
	} else if req.Search != "" || req.Sort != "" {
		page, err = h.searchLocks(ctx, req)
	} else {
		page, err = h.listPage(ctx, req)
	}
	if err != nil {
		return err
	}
	x.out = wire.AppendPageWithPermissions(x.out, page, x.mayForce())
	return nil
}

// get handles GET /locks/{key}.
func (h *Handler) get(x *exchange) error {
	limit, err := x.number("limit", holdfast.MaxPage)
	if err != nil {
		return err
	}
	state, err := h.service.GetLimited(x.request.Context(), x.key, int(limit))
	if err != nil {
		return err
	}
	x.out = wire.AppendStateWithPermissions(x.out, state, x.mayForce())
	return nil
}

// mayForce returns a function that reports whether the caller may force-release a key. It returns
// nil if access control is off.
func (x *exchange) mayForce() wire.MayForce {
	if x.caller == nil {
		return nil
	}
	return func(key string) bool { return x.caller.AuthorizeKey(auth.Force, key) == nil }
}

// count handles GET /count.
func (h *Handler) count(x *exchange) error {
	if h.options.Count == nil {
		return messages.MissingFeature("store does not support counting")
	}
	count, err := h.options.Count(x.request.Context())
	if err != nil {
		return err
	}
	x.out = wire.AppendCount(x.out, count)
	return nil
}

// forceNamed handles DELETE /locks?key=…. This route exists for the keys "." and "..", which
// browsers normalize out of a path even when they are escaped.
func (h *Handler) forceNamed(x *exchange) error {
	x.key = x.query["key"]
	return h.force(x)
}

// operator returns the name of the authenticated caller. For a request that another node has
// forwarded, it returns the original caller's name from the headerBy header. It returns "" if
// access control is off.
func (h *Handler) operator(x *exchange) string {
	if x.caller != nil {
		return x.caller.Name()
	}
	if h.options.Forwarded {
		name, _ := url.QueryUnescape(x.request.Header.Get(headerBy))
		return name
	}
	return ""
}

// headerBy carries the name of the original caller when one node forwards a request to another. It
// is ignored in requests that come directly from clients.
const headerBy = "Holdfast-By"

// force handles DELETE /locks/{key}.
func (h *Handler) force(x *exchange) error {
	newest, err := x.number("max_version", holdfast.VersionEnd-1)
	if err != nil {
		if text := x.query["max_version"]; wire.MayBeRounded(text) {
			err = wire.RoundedError("max_version", text)
		}
		return err
	}
	asOf, err := x.number("as_of", holdfast.VersionEnd-1)
	if err != nil {
		return err
	}
	uid, given := x.query["uid"]
	if given && uid == "" {
		return holdfast.Invalid("uid: must not be empty") // an empty uid would match all owners
	}
	req := holdfast.ForceRequest{Key: x.key, Reason: x.query["reason"], MaxVersion: newest, By: h.operator(x), UID: uid, AsOf: asOf}
	released, err := h.service.Force(x.request.Context(), req)
	h.auditForce(x, req, released, err)
	if err != nil {
		return err
	}
	x.out = wire.AppendReleased(x.out, released)
	return nil
}
