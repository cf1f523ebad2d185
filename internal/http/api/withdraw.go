package api

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/http/stream"
	"holdfast/internal/http/withdrawal"
	"holdfast/internal/wire"
)

// headerRequest has the id by which a client may withdraw its lock request, in the canonical form of net/http.
const headerRequest = "Holdfast-Request"

// callWithID is call for a lock request with an id. connected ends when the client disconnects.
func (h *Handler) callWithID(connected context.Context, x *exchange, body *wire.Request) (err error) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(connected))
	defer cancel(nil)
	var grace time.Duration
	if body.Wait > 0 && stream.WantsKeepPlace(x.request.Header) {
		grace = h.options.GracePeriod // if the request is granted in that time, revokeIfUnread revokes the grant
	}
	defer context.AfterFunc(connected, func() {
		time.AfterFunc(grace, func() { cancel(withdrawal.ErrDisconnected) })
	})()
	withdraw := func() { cancel(withdrawal.ErrWithdrawn) }
	request, err := h.requests.Begin(withdrawal.ID{UID: body.UID, Request: body.RequestID}, slices.Clone(body.Keys), withdraw) // the call completes the keys of the body
	if err != nil {
		return err
	}
	defer func() { // also after a panic
		err = request.End(x.granted, err)
		if err != nil && context.Cause(ctx) == error(withdrawal.ErrDisconnected) {
			err = context.Canceled // there is no client to answer
		}
	}()
	return h.call(ctx, x, body)
}

// withdraw is POST /withdraw.
func (h *Handler) withdraw(x *exchange) error {
	text, err := h.readBody(x)
	if err != nil {
		return err
	}
	body, err := wire.DecodeWithdraw(text)
	if err != nil {
		return err
	}
	w := withdrawal.Withdrawal{UID: body.UID, Request: body.Request}
	if x.caller != nil {
		if w.Scope, err = x.caller.LockScope(body.UID); err != nil {
			return err
		}
	}
	x.out = wire.AppendWithdrawn(x.out, h.withdrawals.Withdraw(x.request.Context(), w))
	return nil
}
