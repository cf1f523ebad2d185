package calls

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
)

// extendedAfter is the change of a hold's deadline that shows that its owner has
// extended it through another server. A smaller change can be inaccuracy.
const renewalThreshold = 50 * time.Millisecond

type ownedToken struct {
	uid   string
	token holdfast.Token
}

// boundHolds has the holds that are released after the end of a connection. A bound hold belongs to the connection that locked or
// extended it last. A request that does not come over a stream unbinds it. So a client that reconnects within the grace period
// keeps its holds by extending them.
type boundHolds struct {
	service storeapi.Store
	unlocks *unlockLog
	grace   time.Duration
	logger  *slog.Logger
	count   atomic.Int64 // len(holds), to be read without the mutex

	ctx    context.Context // ends with close
	cancel context.CancelFunc

	mu         sync.Mutex
	holds      map[ownedToken]*Connection // each is in Connection.holds, too
	background sync.WaitGroup
}

// Connection is a connection to which holds may be bound. The zero value has no holds.
type Connection struct {
	// holds maps each bound hold to the earliest time at which it can expire. Like cleanAt, it is
	// guarded by boundHolds.mu.
	holds   map[ownedToken]time.Time
	pruneAt int // len(holds) above which expired holds are removed

	id atomic.Uint64 // see identity
}

// lastConnectionID is the highest ID of a Connection so far.
var lastConnectionID atomic.Uint64

// identity returns a number that no other Connection has, or zero if c is nil.
func (c *Connection) identity() uint64 {
	if c == nil {
		return 0
	}
	if c.id.Load() == 0 {
		c.id.CompareAndSwap(0, lastConnectionID.Add(1))
	}
	return c.id.Load()
}

func newBoundHolds(options Options, unlocks *unlockLog) *boundHolds {
	b := &boundHolds{service: options.Trusted, unlocks: unlocks, grace: options.BindGrace, logger: options.Logger, holds: map[ownedToken]*Connection{}}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

// renewed must be called when a call has granted or extended holds, which now last for at least
// ttl. from is the connection of the call, or nil if it has none.
func (b *boundHolds) renewed(from *Connection, bind bool, uid string, tokens []holdfast.Token, ttl time.Duration) {
	if !bind && b.count.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	deadline := time.Now().Add(ttl)
	for _, token := range tokens {
		hold := ownedToken{uid, token}
		before, was := b.holds[hold]
		if was {
			b.remove(before, hold)
		}
		if from != nil && (was || bind) {
			b.holds[hold] = from
			if from.holds == nil {
				from.holds = map[ownedToken]time.Time{}
			}
			from.holds[hold] = deadline
			b.count.Add(1)
		}
	}
	if from != nil && len(from.holds) > max(1024, from.pruneAt) && b.ctx.Err() == nil {
		from.pruneAt = 2 * len(from.holds)
		b.background.Go(func() { b.prune(from) })
	}
}

// clean removes expired holds from a connection. It is called each time the number of its holds has
// doubled. It asks the store only about holds whose recorded deadline has passed: such a hold may
// still exist, because it had a later deadline before it was bound, or was renewed elsewhere.
func (b *boundHolds) prune(c *Connection) {
	for key, holds := range byKey(b.overdue(c)) {
		left, err := b.remainingTTLs(key)
		if err != nil {
			break // until the next time
		}
		b.updateDeadlines(c, holds, left)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c.pruneAt = 2 * len(c.holds)
}

// overdue returns the holds of a connection whose recorded deadline has passed.
func (b *boundHolds) overdue(c *Connection) []ownedToken {
	b.mu.Lock()
	defer b.mu.Unlock()
	var holds []ownedToken
	now := time.Now()
	for hold, deadline := range c.holds {
		if deadline.Before(now) {
			holds = append(holds, hold)
		}
	}
	return holds
}

// updateDeadlines records the deadlines of holds from their remaining TTLs in left, and unbinds the
// holds that left lacks. It ignores holds that are no longer bound to c.
func (b *boundHolds) updateDeadlines(c *Connection, holds []ownedToken, left map[ownedToken]time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	for _, hold := range holds {
		_, bound := c.holds[hold]
		ttl, held := left[hold]
		switch {
		case bound && held:
			c.holds[hold] = now.Add(ttl)
		case bound:
			b.remove(c, hold)
		}
	}
}

// ended must be called when holds have ended.
func (b *boundHolds) forget(uid string, tokens []holdfast.Token) {
	if b.count.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, token := range tokens {
		if c, bound := b.holds[ownedToken{uid, token}]; bound {
			b.remove(c, ownedToken{uid, token})
		}
	}
}

// remove unbinds a hold. The caller has locked the mutex.
func (b *boundHolds) remove(c *Connection, hold ownedToken) {
	delete(b.holds, hold)
	delete(c.holds, hold)
	b.count.Add(-1)
}

// Ended must be called when a connection and all its calls have ended. The holds that
// are bound to it are released after the grace period.
func (r *Runner) ConnectionClosed(c *Connection) {
	b := r.bound
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(c.holds) > 0 && b.ctx.Err() == nil {
		b.background.Go(func() { b.release(c) })
	}
}

// release releases the holds of a connection that has ended, after the grace period, except for those that their owner has
// extended, even if through another server. If the store cannot be reached, it tries again after each further grace period: a
// bound hold may have a long time to live.
func (b *boundHolds) release(c *Connection) {
	deadlines := map[ownedToken]time.Time{} // as they were when releaseUnextended first saw the holds
	warned := false
	for {
		err := b.releaseUnextended(c, deadlines)
		if err != nil && !warned && b.ctx.Err() == nil {
			b.logger.Warn("holds of a lost connection cannot be released yet", "error", err)
			warned = true
		}
		if len(b.holdsOf(c)) == 0 || !timing.Sleep(b.ctx, b.grace) {
			return
		}
	}
}

// releaseUnextended compares the deadlines of the holds that are bound to an ended connection with earlier ones. It releases the
// holds whose deadline has not moved, and unbinds those that were extended or have ended.
func (b *boundHolds) releaseUnextended(c *Connection, deadlines map[ownedToken]time.Time) error {
	var done []ownedToken
	unextended := map[string][]holdfast.Token{}
	defer func() { b.unbind(c, done) }()
	for key, holds := range byKey(b.holdsOf(c)) {
		sent := time.Now()
		ttls, err := b.remainingTTLs(key)
		if err != nil {
			return err // the owner may have extended it
		}
		received := time.Now()
		for _, hold := range holds {
			left, held := ttls[hold]
			deadline := received.Add(left) // or earlier, by up to the time that the answer took
			before, seen := deadlines[hold]
			before = before.Add(renewalThreshold)
			switch {
			case seen && held && deadline.Before(before):
				unextended[hold.uid] = append(unextended[hold.uid], hold.token)
			case !held, seen && sent.Add(left).After(before):
				done = append(done, hold)
			default: // seen for the first time, or the answer took too long to tell
				deadlines[hold] = deadline
			}
		}
	}
	for uid, tokens := range unextended {
		for some := range slices.Chunk(tokens, holdfast.MaxKeys) {
			released, err := b.unlockStillBound(c, uid, some)
			if err != nil {
				return err
			}
			for _, token := range released {
				done = append(done, ownedToken{uid, token})
			}
		}
	}
	return nil
}

// unlockStillBound unlocks the tokens that are still bound to an ended connection, and returns them.
// A concurrent relock either unbinds its hold first, or finds this unlock in the log.
func (b *boundHolds) unlockStillBound(c *Connection, uid string, tokens []holdfast.Token) ([]holdfast.Token, error) {
	b.unlocks.begin(nil, uid, tokens)
	defer b.unlocks.end(uid, tokens)
	bound := b.stillBound(c, uid, slices.Clone(tokens))
	if len(bound) == 0 {
		return nil, nil
	}
	_, err := b.service.Unlock(b.ctx, holdfast.UnlockRequest{UID: uid, Tokens: bound})
	return bound, err
}

// unbind removes holds from a connection, except for those that are bound to another one by now.
func (b *boundHolds) unbind(c *Connection, holds []ownedToken) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, hold := range holds {
		if _, bound := c.holds[hold]; bound {
			b.remove(c, hold)
		}
	}
}

// stillBound returns the tokens that are still bound to an ended connection. The client
// may have reconnected while the deadlines were being compared.
func (b *boundHolds) stillBound(c *Connection, uid string, tokens []holdfast.Token) []holdfast.Token {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(tokens, func(token holdfast.Token) bool {
		_, bound := c.holds[ownedToken{uid, token}]
		return !bound
	})
}

func (b *boundHolds) holdsOf(c *Connection) []ownedToken {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(c.holds))
}

// byKey groups holds by their key, so that a key with many shared holds is read only once.
func byKey(holds []ownedToken) map[string][]ownedToken {
	groups := map[string][]ownedToken{}
	for _, hold := range holds {
		groups[hold.token.Key] = append(groups[hold.token.Key], hold)
	}
	return groups
}

// remainingTTLs returns the time until each current hold on key expires.
func (b *boundHolds) remainingTTLs(key string) (map[ownedToken]time.Duration, error) {
	state, err := b.service.GetLimited(b.ctx, key, 1) // the queue is not needed; 0 would return all of it
	if err != nil {
		return nil, err
	}
	left := make(map[ownedToken]time.Duration, len(state.Holders))
	for _, holder := range state.Holders {
		left[ownedToken{holder.UID, holdfast.Token{Key: key, Version: holder.Version}}] = holder.Exp
	}
	return left, nil
}

// close stops releasing holds. Those that are still bound expire.
func (b *boundHolds) close() {
	b.mu.Lock()
	b.cancel()
	b.mu.Unlock()
	b.background.Wait()
}
