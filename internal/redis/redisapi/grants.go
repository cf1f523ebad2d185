package redisapi

import (
	"holdfast"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/platform/hangup"
)

// trackGrant records the grant whose reply is about to be appended to c.out. The grant counts as
// undelivered until the first byte of that reply has reached the client.
func (c *connection) trackGrant(lock holdfast.UnlockRequest) {
	end := c.outbox.written + 1
	if c.server.options.TLS == nil {
		end += uint64(len(c.out))
	}
	c.grants.Prune(c.outbox)
	c.grants.Add(end, delivery.Grant{UID: lock.UID, Tokens: lock.Tokens})
}

// revokeUndelivered revokes the grants whose replies did not reach the client. It is called when
// the connection ends.
func (c *connection) revokeUndelivered() {
	c.outbox.drain()
	if c.grants.Empty() {
		return
	}
	for _, g := range c.grants.Undelivered(hangup.Received(c.outbox)) {
		c.server.running.Go(func() { c.server.revoker.Revoke(g.UID, g.Tokens) })
	}
}
