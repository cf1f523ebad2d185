package client

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"holdfast"
	"holdfast/client/internal/rpc"
)

// unlocksInFlight tracks the unlock calls that have not returned yet.
//
// A lock request can overtake an earlier unlock if the two use different connections. If they have
// the same owner and key, the server grants the request the old hold, and the unlock then releases
// that hold. To prevent this, the lock request waits until the unlock has a response or is listed
// in unansweredUnlocks.
//
// Every lock and unlock call uses this type, so concurrent callers would contend for a single mutex.
// The unlocks are therefore sharded by uid. The zero value is ready to use.
type unlocksInFlight struct {
	shards [128]unlockShard
}

// unlockShard holds the unlocks of all uids that hash to it.
type unlockShard struct {
	mu      sync.Mutex
	unlocks []*unlockInFlight
}

type unlockInFlight struct {
	shard  *unlockShard
	uid    string
	tokens []holdfast.Token
	// The ended channel is created when the first request waits for this unlock, and endUnlock
	// closes it. The field is guarded by shard.mu.
	ended chan struct{}
}

var shardSeed = maphash.MakeSeed()

func (u *unlocksInFlight) shardOf(uid string) *unlockShard {
	return &u.shards[maphash.String(shardSeed, uid)%uint64(len(u.shards))]
}

// beginUnlock registers an unlock call. The caller must pass the result to endUnlock.
//
// It registers nothing if this client belongs to a server that forwards requests. Such a server
// keeps the locks and unlocks in order itself.
func (c *Client) beginUnlock(uid string, tokens []holdfast.Token) *unlockInFlight {
	if c.caller.Forwards() {
		return nil
	}
	shard := c.inFlight.shardOf(uid)
	unlock := &unlockInFlight{shard: shard, uid: uid, tokens: tokens}
	shard.mu.Lock()
	defer shard.mu.Unlock()
	shard.unlocks = append(shard.unlocks, unlock)
	return unlock
}

// endUnlock unregisters an unlock call, and wakes the requests that wait for it.
func (c *Client) endUnlock(unlock *unlockInFlight) {
	if unlock == nil {
		return
	}
	shard := unlock.shard
	shard.mu.Lock()
	defer shard.mu.Unlock()
	shard.unlocks = slices.DeleteFunc(shard.unlocks, func(other *unlockInFlight) bool { return other == unlock })
	if unlock.ended != nil {
		close(unlock.ended)
	}
}

// await waits for uid's unlocks that are in flight now. It considers an unlock only if match
// returns true for at least one of its tokens. It fails only if ctx is done first.
func (u *unlocksInFlight) await(ctx context.Context, uid string, match func(holdfast.Token) bool) error {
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
	shard := u.shardOf(uid)
	shard.mu.Lock()
	defer shard.mu.Unlock()
	for _, unlock := range shard.unlocks {
		if unlock.uid != uid || !slices.ContainsFunc(unlock.tokens, match) {
			continue
		}
		if unlock.ended == nil {
			unlock.ended = make(chan struct{})
		}
		ends = append(ends, unlock.ended)
	}
	return ends
}
