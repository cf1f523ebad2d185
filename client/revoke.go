package client

import (
	"context"
	"time"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// revoke cleans up after a lock request that its caller has abandoned, so that no undelivered grant
// stays locked. grant is nil if the request's outcome is unknown. revoke blocks only briefly, and
// then continues in the background until a server responds.
//
// Another request by the same owner may have been granted the same keys, and only the servers know
// whether it was. The request is therefore withdrawn by its ID instead of being unlocked. If the
// servers cannot confirm the withdrawal, the hold is left to expire. The exception is a uid that
// the client generated for this request: everything that it holds can safely be unlocked.
func (c *Client) revoke(ctx context.Context, req holdRequest, grant []holdfast.Token) {
	known := req.uniqueUID && len(grant) > 0
	c.caller.CleanUp(ctx, func(ctx context.Context) (done bool) {
		if !known {
			withdrawn, err := c.caller.Withdraw(ctx, req.UID, req.requestID)
			if err != nil || withdrawn || !req.uniqueUID {
				return err == nil
			}
			left, err := c.Extend(ctx, holdfast.ExtendRequest{UID: req.UID, Exp: time.Millisecond}) // lists the holds without shortening them
			if err != nil || len(left.Tokens) == 0 {
				return rpc.Responded(ctx, err)
			}
			grant, known = left.Tokens, true
		}
		_, err := c.caller.Do(ctx, &rpc.Call{Op: wire.OpUnlock, Unlock: holdfast.UnlockRequest{UID: req.UID, Tokens: grant}})
		return rpc.Responded(ctx, err)
	})
}
