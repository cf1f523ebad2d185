package client

import (
	"context"
	"time"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// revoke releases any keys that were granted to a lock request that its caller has abandoned. The
// grant argument lists the granted tokens, or is nil if the request's outcome is unknown. revoke
// blocks only briefly, and then continues in the background until a server responds.
//
// If the program chose the uid, revoke withdraws the request by its ID instead of unlocking the
// keys. Another request with that uid may have been granted the same keys, and only the servers
// know whether it was. If the servers cannot confirm the withdrawal, the hold is left to expire.
//
// If the client generated the uid, no other request uses it, so revoke can safely unlock everything
// that the uid holds.
func (c *Client) revoke(ctx context.Context, req holdRequest, grant []holdfast.Token) {
	known := req.uniqueUID && len(grant) > 0
	c.caller.CleanUp(ctx, func(ctx context.Context) (done bool) {
		if !known {
			withdrawn, err := c.caller.Withdraw(ctx, req.UID, req.requestID)
			if err != nil || withdrawn || !req.uniqueUID {
				return err == nil
			}
			// Find out which tokens the uid holds by renewing all of its holds, since the response
			// lists them. A renewal never shortens a TTL, so renewing for 1 ms has no real effect.
			left, err := c.Extend(ctx, holdfast.ExtendRequest{UID: req.UID, Exp: time.Millisecond})
			if err != nil || len(left.Tokens) == 0 {
				return rpc.Responded(ctx, err)
			}
			grant, known = left.Tokens, true
		}
		_, err := c.caller.Do(ctx, &rpc.Call{Op: wire.OpUnlock, Unlock: holdfast.UnlockRequest{UID: req.UID, Tokens: grant}})
		return rpc.Responded(ctx, err)
	})
}
