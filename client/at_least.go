package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire"
)

// rest is for how long the keys have to stay locked after Unlock.
func (h *Held) retention() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.atLeast == 0 || errors.Is(h.check(), ErrLost) {
		return 0
	}
	return max(0, h.atLeast-h.granted.Elapsed())
}

// keepFor lets the keys stay locked for at least so long from now on: another hold of the same owner needs that.
func (h *Held) retainFor(retention time.Duration) {
	if retention > 0 {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.granted == (clock.Instant{}) {
			h.granted = clock.Now()
		}
		h.atLeast = max(h.atLeast, h.granted.Elapsed()+retention)
	}
}

// leave extends the hold for the last time, so that it expires when its rest has passed. No extension makes a hold expire
// earlier, so a hold that would last for longer is unlocked then.
func (h *Held) retain(ctx context.Context, tokens []holdfast.Token) error {
	if h.retained == nil {
		h.retained = &retainedHold{Held: h, tokens: tokens}
		h.client.scheduleUnlock(h.retained)
	}
	began := monotonic.Now()
	extension, err := h.extendForRetention(ctx, tokens)
	switch {
	case !rpc.Responded(ctx, err):
		h.client.recordOutage(began)
		h.client.caller.Background(func(ctx context.Context) (done bool) {
			_, err := h.extendForRetention(ctx, tokens)
			return rpc.Responded(ctx, err)
		})
	case err == nil && len(extension.Tokens) < len(tokens):
		h.checkReleased(lists.Map(extension.Tokens, func(t holdfast.Token) string { return t.Key }))
	}
	return err
}

func (h *Held) extendForRetention(ctx context.Context, tokens []holdfast.Token) (holdfast.Extension, error) {
	req := holdfast.ExtendRequest{UID: h.uid, Tokens: tokens, Exp: max(time.Millisecond, h.retention())}
	// Without an Op, it does not go over a stream. So it unbinds the hold, which would end with the process.
	return callAndDecode(ctx, h.client, &rpc.Call{
		Method: http.MethodPost, Path: "extend", ResponseField: "tokens", Final: true,
		Body: func(dst []byte) []byte { return wire.AppendExtend(dst, req) },
	}, wire.ReadExtension)
}

// leftHold is a hold that stays locked after its Unlock until its rest has passed. Then the client unlocks it. If the same owner
// asks for a key before that, it is granted the same version, which then belongs to the new hold.
type retainedHold struct {
	*Held
	tokens  []holdfast.Token // those that no later hold has; owners.mu guards them
	elapsed bool             // the rest has passed; owners.mu guards it
}

// leaveHold unlocks a hold when its rest has passed.
func (c *Client) scheduleUnlock(left *retainedHold) {
	c.owners.mu.Lock()
	defer c.owners.mu.Unlock()
	owner := c.owners.of(left.uid)
	owner.retained = append(owner.retained, left)
	c.owners.retainedCount.Add(1)
	time.AfterFunc(left.retention(), func() {
		c.owners.mu.Lock()
		defer c.owners.mu.Unlock()
		left.elapsed = true
		c.unlockRetained(left.uid)
	})
}

// unlockLeft unlocks the holds of an owner whose rest has passed, unless a request in flight may be granted one of their keys.
// The caller holds owners.mu: a request that begins later finds the unlock among the unanswered ones.
func (c *Client) unlockRetained(uid string) {
	owner := c.owners.byUID[uid]
	if owner == nil {
		return
	}
	for _, left := range slices.Clone(owner.retained) {
		if left.elapsed && !owner.isRequesting(left.tokens) {
			owner.retained = slices.DeleteFunc(owner.retained, func(other *retainedHold) bool { return other == left })
			c.owners.retainedCount.Add(-1)
			if len(left.tokens) > 0 {
				c.unlockLater(holdfast.UnlockRequest{UID: uid, Tokens: left.tokens})
			}
		}
	}
	c.owners.removeIfUnused(uid)
}
