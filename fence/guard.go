package fence

import (
	"context"
	"math"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
)

// Guard is an in-memory [Gate]. The zero value is ready to use. A Guard is safe for concurrent use
// and must not be copied.
//
// A Guard stores one version for every key that it has seen, which costs about 50 bytes plus the
// key. It never evicts an entry, because a stale token would then be accepted again. If the data
// outlives the process, store the versions with the data, or load them into the Guard with
// [Guard.Check] at startup.
type Guard struct {
	mu      sync.Mutex
	newest  map[string]uint64 // the newest accepted version of each key
	latches latch.Manager     // serializes the calls for each key in arrival order
}

var _ Gate = (*Guard)(nil)

// Check records the tokens' versions if none is older than the newest one seen for its key.
// Otherwise it records nothing and returns [ErrStale]. It blocks while [Guard.Do] is running a
// function for any of the keys. Check does not protect writes that follow it, so use it only for
// read-only requests.
//
// Check rejects malformed tokens and an empty list with [holdfast.CodeInvalid]. If ctx is done
// first, it returns the cause of ctx.
func (g *Guard) Check(ctx context.Context, tokens ...holdfast.Token) error {
	return g.Do(ctx, tokens, func() error { return nil })
}

// Do checks and records the versions like [Guard.Check], then runs fn and returns its error. All
// other calls for the same keys block until fn returns, even those with newer tokens, which makes
// the check and fn's writes atomic. The versions remain recorded if fn fails.
//
// A newer owner has to wait for fn, so fn should finish in bounded time. It must not call the Guard
// for the same keys, which would deadlock.
func (g *Guard) Do(ctx context.Context, tokens []holdfast.Token, fn func() error) error {
	tokens, err := normalize(tokens)
	if err != nil {
		return err
	}
	if err := g.check(tokens, false); err != nil {
		return err // a stale token fails without waiting for the keys
	}
	// Acquire the keys one at a time, in sorted order, instead of queuing for all at once. While
	// this call waits for one key, other calls can then still use the keys that it has not reached
	// yet.
	for _, token := range tokens {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		keyLatch := g.latches.Enqueue(time.Now(), latch.NameOf(token.Key))
		defer keyLatch.Release()
		if err := keyLatch.Acquire(ctx, math.MaxInt64); err != nil {
			return err
		}
	}
	if err := g.check(tokens, true); err != nil {
		return err
	}
	return fn()
}

// check returns ErrStale if a token is older than the newest version seen for its key. If the
// remember argument is true, check also records the tokens' versions. In that case the caller must
// have exclusive access to the keys.
func (g *Guard) check(tokens []holdfast.Token, remember bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, token := range tokens {
		if newest := g.newest[token.Key]; token.Version < newest {
			return &staleError{token, newest}
		}
	}
	if !remember {
		return nil
	}
	if g.newest == nil {
		g.newest = make(map[string]uint64)
	}
	for _, token := range tokens {
		g.newest[token.Key] = token.Version
	}
	return nil
}
