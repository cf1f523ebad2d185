package api

import (
	"cmp"
	"context"
	"net/url"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/wire"
)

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
		x.operation = calls.Operation(&body)
		return h.run(x, &body)
	}
}

// run carries out the call of a request, and appends its answer.
func (h *Handler) run(x *exchange, body *wire.Request) (err error) {
	ctx := x.request.Context()
	if h.options.FailureCause != nil { // the request comes from another node, which does the rest for its client
		ctx, release := httpserver.WithFailureCause(ctx, h.options.FailureCause)
		defer release()
		return h.call(ctx, x, body)
	}
	if body.Op != wire.OpLock {
		return h.call(ctx, x, body)
	}
	if body.Wait > 0 && httpserver.ClientHalfClosed(ctx) {
		body.Wait = 0 // the client cannot wait any more, but may still read an answer
	}
	if ids := x.request.Header[headerRequest]; len(ids) > 0 && ids[0] != "" {
		if body.RequestID, err = wire.ReadRequestID(headerRequest, ids[0]); err != nil {
			return err
		}
		err = h.callWithID(ctx, x, body)
	} else {
		err = h.call(ctx, x, body)
	}
	if err == nil {
		h.revokeIfUndelivered(x, body)
	}
	return err
}

// call is run with a context that ends when the client disconnects.
func (h *Handler) call(ctx context.Context, x *exchange, body *wire.Request) error {
	open := ctx
	if x.request.ProtoMajor == 1 && h.options.FailureCause == nil {
		// The client may have closed its sending side alone, and still read. It gets an answer, unless it has to wait
		// for it. If it has disconnected, revokeIfUnread notices.
		open = detachedContext{h.serving, ctx}
	}
	out, pending, err := h.calls.Do(open, body, x.out)
	for pending.Finish != nil {
		x.waited = true
		x.setWriteTimeout(0)
		out, pending, err = pending.Finish(ctx, out)
	}
	x.out, x.granted = out, pending.Granted
	return err
}

// list is GET /locks.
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

// get is GET /locks/{key}.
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

// mayForce returns what an answer says about the caller's right to force; nil without access control.
func (x *exchange) mayForce() wire.MayForce {
	if x.caller == nil {
		return nil
	}
	return func(key string) bool { return x.caller.AuthorizeKey(auth.Force, key) == nil }
}

// count is GET /count.
func (h *Handler) count(x *exchange) error {
	if h.options.Count == nil {
		return &holdfast.Error{Code: holdfast.CodeNotFound, Message: "path: this store does not count"}
	}
	count, err := h.options.Count(x.request.Context())
	if err != nil {
		return err
	}
	x.out = wire.AppendCount(x.out, count)
	return nil
}

// forceNamed is DELETE /locks?key=…, for the keys "." and "..": browsers cannot send them
// in a path, where they name directories, escaped or not.
func (h *Handler) forceNamed(x *exchange) error {
	x.key = x.query["key"]
	return h.force(x)
}

// operator returns the name of the caller, or the one that another node has passed on; "" without access control.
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

// headerBy is the header in which a node passes on the name of the caller. It is ignored outside of the port for nodes.
const headerBy = "Holdfast-By"

// force is DELETE /locks/{key}.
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
		return holdfast.Invalid("uid: must not be empty") // it would mean all owners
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
