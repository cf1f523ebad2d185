package client

import (
	"context"
	"time"

	"holdfast"
	"holdfast/client/internal/rpc"
	"holdfast/internal/wire"
)

// revoke cleans up after a lock request that the caller has abandoned, by releasing any keys that
// the request was granted. The grant argument lists the granted tokens, or is nil if the request's
// outcome is unknown. revoke blocks only briefly, and then continues in the background until a
// server responds.
//
// If the client generated the uid, no other request uses it. revoke can then safely unlock
// everything that the uid holds.
//
// If the program chose the uid, another request with that uid may be using the same keys, and an
// unlock would take them away. Only the servers know whether there is such a request. revoke
// therefore asks them to withdraw the abandoned request by its ID. If they cannot confirm the
// withdrawal, the hold is left to expire.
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
