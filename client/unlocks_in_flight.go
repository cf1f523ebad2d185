package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"holdfast"
	"holdfast/client/internal/rpc"
)

// unlocksInFlight tracks the unlock calls that have not returned yet.
//
// A lock request can overtake an earlier unlock if the two use different connections. If they have
// the same owner and key, the server grants the request the old hold, and the unlock then releases
// that hold. To prevent this, the lock request waits until the unlock has a response or is listed
// in unansweredUnlocks.
type unlocksInFlight struct {
	count atomic.Int64 // number of unlocks; lets a lock request skip mu when there are none

	mu    sync.Mutex
	byUID map[string][]*unlockInFlight
}

type unlockInFlight struct {
	uid    string
	tokens []holdfast.Token
	// The ended channel is created when the first request waits for this unlock, and endUnlock
	// closes it. The field is guarded by unlocksInFlight.mu.
	ended chan struct{}
}

// beginUnlock registers an unlock call. The caller must pass the result to endUnlock.
//
// It registers nothing if this client belongs to a server that forwards requests. Such a server
// keeps the locks and unlocks in order itself.
func (c *Client) beginUnlock(uid string, tokens []holdfast.Token) *unlockInFlight {
	if c.caller.Forwards() {
		return nil
	}
	u, unlock := &c.inFlight, &unlockInFlight{uid: uid, tokens: tokens}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.byUID[uid] = append(u.byUID[uid], unlock)
	u.count.Add(1)
	return unlock
}

// endUnlock unregisters an unlock call, and wakes the requests that wait for it.
func (c *Client) endUnlock(unlock *unlockInFlight) {
	if unlock == nil {
		return
	}
	u := &c.inFlight
	u.mu.Lock()
	defer u.mu.Unlock()
	others := slices.DeleteFunc(u.byUID[unlock.uid], func(other *unlockInFlight) bool { return other == unlock })
	if len(others) == 0 {
		delete(u.byUID, unlock.uid)
	} else {
		u.byUID[unlock.uid] = others
	}
	u.count.Add(-1)
	if unlock.ended != nil {
		close(unlock.ended)
	}
}

// await waits for uid's unlocks that are in flight now. It considers an unlock only if match
// returns true for at least one of its tokens. It fails only if ctx is done first.
func (u *unlocksInFlight) await(ctx context.Context, uid string, match func(holdfast.Token) bool) error {
	if u.count.Load() == 0 {
		return nil
	}
	for _, ended := range u.endsOf(uid, match) {
		select {
		case <-ended:
		case <-ctx.Done():
			return rpc.ContextError(ctx)
		}
	}
	return nil
}

// endsOf returns one channel for each unlock that await must wait for. The channel is closed when
// the unlock ends.
func (u *unlocksInFlight) endsOf(uid string, match func(holdfast.Token) bool) (ends []chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, unlock := range u.byUID[uid] {
		if !slices.ContainsFunc(unlock.tokens, match) {
			continue
		}
		if unlock.ended == nil {
			unlock.ended = make(chan struct{})
		}
		ends = append(ends, unlock.ended)
	}
	return ends
}
