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

// retention returns how much longer the keys must stay locked to satisfy [AtLeast]. It is zero for
// a lost hold.
func (h *Held) retention() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.atLeast == 0 || errors.Is(h.check(), ErrLost) {
		return 0
	}
	return max(0, h.atLeast-h.granted.Elapsed())
}

// retainFor extends h's [AtLeast] period, if necessary, so that the keys stay locked for at least
// the given duration from now. For example, h may take over the keys of an earlier hold whose
// period is not over yet.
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

// retain keeps the keys locked until the end of the hold's AtLeast period. It replaces the unlock
// if that period is not over yet.
//
// It renews the hold one last time, for the rest of the period. That alone could keep the keys
// locked for too long, because a renewal never shortens a TTL. retain therefore also schedules an
// unlock for the end of the period.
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
	// Send the renewal as an HTTP request instead of over the stream, by leaving Op unset. A
	// renewal over HTTP detaches the hold from the stream's connection (see Bind). A hold that
	// stayed bound would be released when the process exits, before its AtLeast period is over.
	return callAndDecode(ctx, h.client, &rpc.Call{
		Method: http.MethodPost, Path: "extend", ResponseField: "tokens", Final: true,
		Body: func(dst []byte) []byte { return wire.AppendExtend(dst, req) },
	}, wire.ReadExtension)
}

// retainedHold is a hold that the program unlocked before the end of its AtLeast period. The client
// delays the real unlock until the period is over.
//
// The same owner may lock one of the keys again in the meantime. The server then returns the
// existing token for that key. The token belongs to the new hold from then on, and the delayed
// unlock leaves it out.
type retainedHold struct {
	*Held
	tokens  []holdfast.Token // excludes tokens that a newer hold has taken over; guarded by owners.mu
	elapsed bool             // the AtLeast period is over; guarded by owners.mu
}

// scheduleUnlock registers a retained hold, and unlocks it when its AtLeast period is over.
func (c *Client) scheduleUnlock(retained *retainedHold) {
	c.owners.mu.Lock()
	defer c.owners.mu.Unlock()
	owner := c.owners.of(retained.uid)
	owner.retained = append(owner.retained, retained)
	c.owners.retainedCount.Add(1)
	time.AfterFunc(retained.retention(), func() {
		c.owners.mu.Lock()
		defer c.owners.mu.Unlock()
		retained.elapsed = true
		c.unlockRetained(retained.uid)
	})
}

// unlockRetained sends the delayed unlocks (see retainedHold) for those holds of uid whose AtLeast
// period is over. It postpones an unlock while uid has a lock request in flight for one of the
// hold's keys, because that request may be granted the same token.
//
// The caller must hold owners.mu. This keeps new lock requests from starting until the unlock is
// listed in c.unanswered. A later lock request finds the unlock in that list and completes it
// first.
func (c *Client) unlockRetained(uid string) {
	owner := c.owners.byUID[uid]
	if owner == nil {
		return
	}
	for _, retained := range slices.Clone(owner.retained) {
		if retained.elapsed && !owner.isRequesting(retained.tokens) {
			owner.retained = slices.DeleteFunc(owner.retained, func(other *retainedHold) bool { return other == retained })
			c.owners.retainedCount.Add(-1)
			if len(retained.tokens) > 0 {
				c.unlockLater(holdfast.UnlockRequest{UID: uid, Tokens: retained.tokens})
			}
		}
	}
	c.owners.removeIfUnused(uid)
}
