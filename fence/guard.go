package fence

import (
	"context"
	"math"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
)

// Guard is a [Gate] in memory. The zero value is ready to use. It is safe for concurrent
// use, and must not be copied.
//
// It keeps one version for each key that it has seen, about 50 bytes in addition to the key,
// for as long as it exists: without the version, an old token would pass again. If the data
// outlives the process, keep the versions with the data, or pass them to [Guard.Check] at the
// start.
type Guard struct {
	mu     sync.Mutex
	newest map[string]uint64 // the newest version that passed, by key
	turns  latch.Manager     // of the calls for each key, in the order of their arrival
}

var _ Gate = (*Guard)(nil)

// Check remembers the versions if none is older than the newest seen for its key.
// Otherwise it remembers none and returns [ErrStale]. It waits while [Guard.Do] runs a
// function for one of the keys. It does not protect later writes: use it for requests that
// write nothing.
//
// It refuses malformed tokens, and an empty list, with [holdfast.CodeInvalid]. When ctx ends
// first, it returns the cause.
func (g *Guard) Check(ctx context.Context, tokens ...holdfast.Token) error {
	return g.Do(ctx, tokens, func() error { return nil })
}

// Do checks and remembers the versions as [Guard.Check] does, then runs fn and returns its
// error. Until fn returns, no other token of these keys passes, newer or not, so that the
// check and the writes of fn are one step. The versions stay remembered when fn fails.
//
// A newer owner waits for fn, so fn should end within a bounded time. fn must not call the
// Guard for the same keys: it would wait for itself.
func (g *Guard) Do(ctx context.Context, tokens []holdfast.Token, fn func() error) error {
	tokens, err := normalize(tokens)
	if err != nil {
		return err
	}
	if err := g.check(tokens, false); err != nil {
		return err // without waiting
	}
	// The call takes its turns one by one: while it waits for a key, it does not block the later ones.
	for _, token := range tokens {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		turn := g.turns.Enqueue(time.Now(), latch.NameOf(token.Key))
		defer turn.Release()
		if err := turn.Acquire(ctx, math.MaxInt64); err != nil {
			return err
		}
	}
	if err := g.check(tokens, true); err != nil {
		return err
	}
	return fn()
}

// check returns ErrStale if a token is older than the newest seen. To remember the
// versions, the caller must have the turns of the keys.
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
