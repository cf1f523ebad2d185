package client

import (
	"context"
	"time"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// undo ends what a lock request has left whose caller has given up: its grant, if that is known, or whatever became of it. It
// returns after a moment, and then goes on in the background until a server answers.
//
// Only the servers know whether another request of the same owner was granted the same keys, so the request is withdrawn by its
// name. If the servers cannot say what is left of it, the hold expires. Only under a uid that the client has made for this
// request may it unlock whatever the owner holds.
func (c *Client) revoke(ctx context.Context, req holdRequest, grant []holdfast.Token) {
	known := req.uniqueUID && len(grant) > 0
	c.caller.CleanUp(ctx, func(ctx context.Context) (done bool) {
		if !known {
			withdrawn, err := c.caller.Withdraw(ctx, req.UID, req.requestID)
			if err != nil || withdrawn || !req.uniqueUID {
				return err == nil
			}
			left, err := c.Extend(ctx, holdfast.ExtendRequest{UID: req.UID, Exp: time.Millisecond}) // never makes a hold end earlier
			if err != nil || len(left.Tokens) == 0 {
				return rpc.Responded(ctx, err)
			}
			grant, known = left.Tokens, true
		}
		_, err := c.caller.Do(ctx, &rpc.Call{Op: wire.OpUnlock, Unlock: holdfast.UnlockRequest{UID: req.UID, Tokens: grant}})
		return rpc.Responded(ctx, err)
	})
}
