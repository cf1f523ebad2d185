package servicetest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast"
)

// errDisconnected is the cause with which a case cancels a call to simulate a client disconnect.
var errDisconnected = errors.New("the client has disconnected")

// lock sends a request that does not wait, and expects a grant.
func (c *fixture) lock(uid string, asks ...string) holdfast.Grant {
	c.t.Helper()
	grant, err := c.tryLock(uid, asks...)
	c.must(err, "%s asks for %q", uid, asks)
	return grant
}

// tryLock is like lock, but returns the error, so that it can be called from any goroutine. It uses
// the fixture's wait.
func (c *fixture) tryLock(uid string, asks ...string) (holdfast.Grant, error) {
	ctx, cancel := c.callContext()
	defer cancel()
	req := c.lockRequest(uid, asks)
	grant, err := c.service().Lock(ctx, req)
	if err == nil {
		err = c.checkGrant(req, grant)
	}
	return grant, err
}

// checkGrant checks the invariants of a grant, and records its tokens.
func (c *fixture) checkGrant(req holdfast.LockRequest, grant holdfast.Grant) error {
	req, err := req.Normal()
	if err != nil {
		return err
	}
	if len(grant.Tokens) != len(req.Keys) {
		return fmt.Errorf("%d tokens for %d keys: %v", len(grant.Tokens), len(req.Keys), grant.Tokens)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, token := range grant.Tokens {
		if token.Key != req.Keys[i].Key {
			return fmt.Errorf("token %d is for %q, but %q was asked for", i, token.Key, req.Keys[i].Key)
		}
		if err := c.suite.record(token.Version, req.UID); err != nil {
			return err
		}
		c.tokens[[2]string{c.short(req.UID), c.short(token.Key)}] = token
	}
	return nil
}

// token returns the latest token that uid was granted for key.
func (c *fixture) token(uid, key string) holdfast.Token {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tokens[[2]string{uid, key}]
}

// version returns the version of the latest token that uid was granted for key.
func (c *fixture) version(uid, key string) uint64 { return c.token(uid, key).Version }

// newest returns the latest tokens that uid was granted for keys.
func (c *fixture) newest(uid string, keys ...string) []holdfast.Token {
	tokens := make([]holdfast.Token, len(keys))
	for i, key := range keys {
		tokens[i] = c.token(uid, key)
	}
	return tokens
}

// unlock unlocks keys with the latest tokens of uid, and expects all of them to be released.
func (c *fixture) unlock(uid string, keys ...string) {
	c.t.Helper()
	equal(c, "unlocked by "+uid, c.unlockTokens(uid, c.newest(uid, keys...)...), keys)
}

// unlockTokens unlocks these tokens, and returns the keys that were released.
func (c *fixture) unlockTokens(uid string, tokens ...holdfast.Token) []string {
	c.t.Helper()
	keys, err := c.tryUnlockTokens(uid, tokens...)
	c.must(err, "%s unlocks %v", uid, tokens)
	return keys
}

// tryUnlockTokens is like unlockTokens, but returns the error, so that it can be called from any
// goroutine.
func (c *fixture) tryUnlockTokens(uid string, tokens ...holdfast.Token) ([]string, error) {
	ctx, cancel := c.callContext()
	defer cancel()
	keys, err := c.service().Unlock(ctx, holdfast.UnlockRequest{UID: c.name(uid), Tokens: tokens})
	for i := range keys {
		keys[i] = c.short(keys[i])
	}
	return keys, err
}

// tryUnlock unlocks grant, and returns an error unless all its holds were released. It can be
// called from any goroutine.
func (c *fixture) tryUnlock(uid string, grant holdfast.Grant) error {
	keys, err := c.tryUnlockTokens(uid, grant.Tokens...)
	if err == nil && len(keys) != len(grant.Tokens) {
		err = fmt.Errorf("%s unlocked %v, but only %v were released", uid, grant.Tokens, keys)
	}
	return err
}

// extend extends the holds named by tokens, or all holds of uid if there are no tokens.
func (c *fixture) extend(uid string, tokens ...holdfast.Token) holdfast.Extension {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	req := holdfast.ExtendRequest{UID: c.name(uid), Tokens: tokens, Exp: c.request.Exp}
	extension, err := c.service().Extend(ctx, req)
	c.must(err, "%s extends %v", uid, tokens)
	return extension
}

// forceReason is the reason that the fixture gives for every forced release.
const forceReason = "a test"

// force force-releases key, and returns the uids of the former holders.
func (c *fixture) force(key string) []string {
	c.t.Helper()
	return c.forceSome(holdfast.ForceRequest{Key: key})
}

// forceSome force-releases the holds that match req, whose Key and UID are short names.
func (c *fixture) forceSome(req holdfast.ForceRequest) []string {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	key := req.Key
	req.Key, req.Reason = c.name(key), forceReason
	if req.UID != "" {
		req.UID = c.name(req.UID)
	}
	released, err := c.service().Force(ctx, req)
	c.must(err, "force %s", key)
	uids := make([]string, len(released))
	for i, r := range released {
		uids[i] = c.short(r.UID)
		if r.Key != c.name(key) || r.Version != c.version(uids[i], key) {
			c.t.Fatalf("force %s: released %+v, but the hold was %+v", key, r, c.token(uids[i], key))
		}
	}
	return uids
}

// get returns the state of one key.
func (c *fixture) get(key string) holdfast.Lock {
	c.t.Helper()
	ctx, cancel := c.callContext()
	defer cancel()
	lock, err := c.service().Get(ctx, c.name(key))
	c.must(err, "get %s", key)
	if lock.Key != c.name(key) {
		c.t.Fatalf("get %s: the answer is about %q", key, lock.Key)
	}
	return lock
}

// holder returns the hold of uid on the key.
func (c *fixture) holder(key, uid string) holdfast.Holder {
	c.t.Helper()
	for _, h := range c.get(key).Holders {
		if h.UID == c.name(uid) {
			return h
		}
	}
	c.t.Fatalf("%s does not hold %s", uid, key)
	return holdfast.Holder{}
}

// heldBy expects key to have exactly the given holders, in that order. Each holder is written as
// "a", "a shared", "a shared 3" or "a shared 40/64". If none are given, the key must have no
// holders.
func (c *fixture) heldBy(key string, want ...string) {
	c.t.Helper()
	equal(c, "holders of "+key, c.holders(key), want)
}

func (c *fixture) holders(key string) []string {
	c.t.Helper()
	var uids []string
	for _, h := range c.get(key).Holders {
		uids = append(uids, c.inMode(h.UID, h.Mode, h.Weight, h.Limit))
	}
	return uids
}

// queue expects key to have exactly the given waiters, in that order. Waiters are written in the
// same notation as for [fixture.heldBy].
func (c *fixture) queue(key string, want ...string) {
	c.t.Helper()
	equal(c, "queue for "+key, c.waiters(key), want)
}

func (c *fixture) waiters(key string) []string {
	c.t.Helper()
	var uids []string
	for _, w := range c.get(key).Waiters {
		uids = append(uids, c.inMode(w.UID, w.Mode, w.Weight, w.Limit))
	}
	return uids
}

// free expects that the keys have neither holders nor waiters.
func (c *fixture) free(keys ...string) {
	c.t.Helper()
	for _, key := range keys {
		c.heldBy(key)
		c.queue(key)
	}
}

// call is a lock request that runs in its own goroutine.
type call struct {
	c    *fixture
	uid  string
	asks []string
	req  holdfast.LockRequest

	sent   time.Time // taken just before the request is sent
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when the fields below are set

	grant      holdfast.Grant
	err        error
	returnedAt time.Time
}

// start sends a lock request in the background. The request waits for up to a minute, unless the
// fixture sets a different wait.
func (c *fixture) start(uid string, asks ...string) *call {
	w := &call{c: c, uid: uid, asks: asks, req: c.lockRequest(uid, asks), done: make(chan struct{})}
	if w.req.Wait == 0 {
		w.req.Wait = time.Minute
	}
	var ctx context.Context
	ctx, w.cancel = context.WithCancelCause(c.ctx)
	service := c.service()
	w.sent = time.Now()
	c.calls.Go(func() {
		defer close(w.done)
		defer w.cancel(nil)
		w.grant, w.err = service.Lock(ctx, w.req)
		w.returnedAt = time.Now()
	})
	return w
}

// waits starts a request that is expected to be queued, and returns once Get shows it in the queue.
func (c *fixture) waits(uid string, asks ...string) *call {
	c.t.Helper()
	positions := func() (n int) {
		for _, ask := range c.lockRequest(uid, asks).Keys {
			for _, waiter := range c.get(c.short(ask.Key)).Waiters {
				if waiter.UID == c.name(uid) {
					n++
				}
			}
		}
		return n
	}
	before := positions()
	w := c.start(uid, asks...)
	c.eventually(fmt.Sprintf("%s is queued for %q", uid, asks), func() bool {
		if w.returned() {
			c.t.Fatalf("%s should be queued for %q, but was answered: %v, %v", uid, asks, w.grant, w.err)
		}
		return positions() > before
	})
	return w
}

// returned reports whether the call has returned.
func (w *call) returned() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// result waits for the call to return, and returns its result.
func (w *call) result() (holdfast.Grant, error) {
	w.c.t.Helper()
	select {
	case <-w.done:
	case <-time.After(timeout):
		w.c.t.Fatalf("the request of %s for %q was not answered within %v", w.uid, w.asks, timeout)
	}
	if w.err == nil {
		w.c.must(w.c.checkGrant(w.req, w.grant), "%s was granted %q", w.uid, w.asks)
	}
	return w.grant, w.err
}

// granted waits for the call to return, and expects a grant.
func (w *call) granted() holdfast.Grant {
	w.c.t.Helper()
	grant, err := w.result()
	w.c.must(err, "request of %s for %q", w.uid, w.asks)
	return grant
}

// stillWaits expects that the call has not returned yet.
func (w *call) stillWaits() {
	w.c.t.Helper()
	if w.returned() {
		w.c.t.Fatalf("%s should still wait for %q, but was answered: %v, %v", w.uid, w.asks, w.grant, w.err)
	}
}

// disconnects simulates a client disconnect by cancelling the call's context. It expects the call
// to fail with errDisconnected.
func (w *call) disconnects() {
	w.c.t.Helper()
	w.cancel(errDisconnected)
	if grant, err := w.result(); !errors.Is(err, errDisconnected) {
		w.c.t.Fatalf("%s disconnected while it waited for %q: got %v, %v; want the cause of the end of ctx", w.uid, w.asks, grant, err)
	}
}
