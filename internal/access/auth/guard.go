package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/wire/messages"
)

// Guard wraps store to check the caller's permissions before each call. The context must carry the
// caller; see [WithCaller]. A call fails with CodeUnauthenticated if there is no caller or its
// entry has been removed, and with CodeForbidden if the caller lacks permission.
func Guard(store storeapi.Store) storeapi.Store { return &guard{store} }

// guard deliberately does not embed the store, so that no new method can bypass authorization.
type guard struct{ store storeapi.Store }

// Lock requires the lock permission on every key.
func (g *guard) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	return storeapi.Do(ctx, g.StartLock, req)
}

// StartLock requires the lock permission on every key.
func (g *guard) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	e, err := mayLock(ctx, req)
	if err != nil {
		return storeapi.Call[holdfast.Grant]{}, err
	}
	req.Within = e.usableUIDs(req.Within)
	lock, err := g.store.StartLock(ctx, req)
	return e.wrapLockCall(ctx, req, lock, err)
}

// mayLock returns the caller's entry, or an error if req is invalid or not permitted.
func mayLock(ctx context.Context, req holdfast.LockRequest) (*entry, error) {
	_, invalid := req.Normal()
	e, err := authorize(ctx, invalid, Lock)
	if err != nil {
		return nil, err
	}
	if err := e.mayUse(req.UID); err != nil {
		return nil, err
	}
	for i := range req.Keys {
		if err := e.may(Lock, req.Keys[i].Key); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// wrapLockCall applies the caller's permissions to a lock call that the store has started. The lock
// and err arguments are what the store returned. The wrapped call differs in two ways:
//   - Its errors hide the keys and owners that the caller may not see.
//   - It stops waiting if the caller loses permission for req.
func (e *entry) wrapLockCall(
	ctx context.Context, req holdfast.LockRequest, lock storeapi.Call[holdfast.Grant], err error,
) (storeapi.Call[holdfast.Grant], error) {
	if err != nil {
		return lock, e.redact(err)
	}
	if receive := lock.Receive; receive != nil {
		lock.Receive = func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
			lock, err := receive(ctx)
			return e.wrapLockCall(ctx, req, lock, err)
		}
	}
	if wait := lock.Wait; wait != nil {
		caller := callerOf(ctx)
		lock.Wait = func(ctx context.Context) (holdfast.Grant, error) {
			call, release := caller.ring.long.begin(ctx, func() error {
				_, err := mayLock(WithCaller(context.Background(), caller), req)
				return err
			})
			defer release()
			grant, err := wait(call)
			if err != nil {
				err = cmp.Or(call.allowed(), e.redact(err))
			}
			return grant, err
		}
	}
	return lock, nil
}

// authorize returns the auth file entry of the caller in ctx. It fails at the first of these checks
// that is not met:
// 1. The caller has an entry.
// 2. The request is valid. The second argument is the request's validation error, or nil.
// 3. The caller has the given permission on all of the given keys.
func authorize(ctx context.Context, invalid error, verb Verbs, keys ...string) (*entry, error) {
	e, err := currentEntry(ctx)
	err = cmp.Or(err, invalid)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if err := e.may(verb, key); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// Unlock requires the lock permission on every key.
func (g *guard) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	return storeapi.Do(ctx, g.StartUnlock, req)
}

// StartUnlock requires the lock permission on every key.
func (g *guard) StartUnlock(ctx context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	_, invalid := req.Normal()
	e, err := authorize(ctx, invalid, Lock)
	if err == nil {
		err = e.mayChange(req.UID, req.Tokens)
	}
	if err != nil {
		return storeapi.Call[[]string]{}, err
	}
	return g.store.StartUnlock(ctx, req)
}

// Extend requires the lock permission on every key. A request without tokens selects holds by their
// owner:
//   - If the caller may lock all keys, it extends all holds of the owner.
//   - If the caller may lock only some keys, it extends only the holds on those keys, and sets
//     the Restricted flag in the response.
func (g *guard) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	_, invalid := req.Normal()
	e, err := authorize(ctx, invalid, Lock)
	if err != nil {
		return holdfast.Extension{}, err
	}
	if err := e.mayChange(req.UID, req.Tokens); err != nil {
		return holdfast.Extension{}, err
	}
	if req.Tokens == nil && !e.grants.allowAll(Lock, "") {
		return g.extendAllowed(ctx, e, req)
	}
	return g.store.Extend(ctx, req)
}

// extendAllowed extends the holds of req.UID on the keys that the caller may lock. It reports the
// owner's other holds in Extension.Skipped, but only on keys that the caller may list.
//
// It always sets Extension.Restricted, even if no hold was left out. Otherwise the flag would tell
// the caller whether the owner holds any keys that the caller may not see.
func (g *guard) extendAllowed(ctx context.Context, e *entry, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	if len(e.grants.allowedRoots(Lock, "")) == 0 {
		return holdfast.Extension{}, e.errNoKeysAllowed(Lock, "")
	}
	all := holdfast.Extension{Restricted: true}
	var held []holdfast.Token
	list := holdfast.ListRequest{UID: req.UID, Limit: holdfast.MaxPage}
	for more := true; more; more = list.After != "" {
		page, err := g.list(ctx, e, Lock|List, list)
		if err != nil {
			return holdfast.Extension{}, err
		}
		for _, lock := range page.Locks {
			for _, holder := range lock.Holders {
				token := holdfast.Token{Key: lock.Key, Version: holder.Version}
				switch {
				case holder.UID != req.UID:
				case e.grants.allow(Lock, lock.Key):
					held = append(held, token)
				default:
					all.Skipped = append(all.Skipped, token)
				}
			}
		}
		list.After = page.Next
	}
	for first := true; len(held) > 0; first = false {
		req.Tokens = held[:min(len(held), holdfast.MaxKeys)]
		held = held[len(req.Tokens):]
		some, err := g.store.Extend(ctx, req)
		switch {
		case err != nil && first:
			return holdfast.Extension{}, err
		case err != nil:
			// Earlier batches of holds have already been extended, so mark the outcome as unknown.
			return holdfast.Extension{}, holdfast.Unknown(err)
		}
		if len(some.Tokens) > 0 && (len(all.Tokens) == 0 || some.Exp < all.Exp) {
			all.Exp = some.Exp
		}
		// Ignore some.Lost, which lists the holds that ended between the listing above and this
		// renewal. The request did not name any holds, so none should be reported as lost.
		all.Tokens = append(all.Tokens, some.Tokens...)
	}
	return all, nil
}

// Check requires the check permission on every key.
func (g *guard) Check(ctx context.Context, keys []string) (bool, error) {
	if _, err := authorize(ctx, holdfast.ValidKeys(keys), Check, keys...); err != nil {
		return false, err
	}
	return g.store.Check(ctx, keys)
}

// Get requires the list permission on key.
func (g *guard) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return g.GetLimited(ctx, key, 0)
}

// GetLimited requires the list permission on key.
func (g *guard) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	if _, err := authorize(ctx, holdfast.ValidKey(key), List, key); err != nil {
		return holdfast.Lock{}, err
	}
	return g.store.GetLimited(ctx, key, limit)
}

// GetMulti requires the list permission on every key.
func (g *guard) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	if _, err := authorize(ctx, holdfast.ValidKeys(keys), List, keys...); err != nil {
		return nil, err
	}
	return g.store.GetMulti(ctx, keys)
}

// Force requires the force permission on the key.
func (g *guard) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	_, invalid := req.Normal()
	if _, err := authorize(ctx, invalid, Force, req.Key); err != nil {
		return nil, err
	}
	return g.store.Force(ctx, req)
}

// The following methods need no permission, because only the server itself calls them.

func (g *guard) Sequence(uid string, keys []holdfast.Ask, tokens []holdfast.Token) (in func(context.Context) context.Context, end func()) {
	return g.store.Sequence(uid, keys, tokens)
}

func (g *guard) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	return g.store.Revoke(ctx, uid, tokens)
}

func (g *guard) Announce(ctx context.Context, message []byte) bool {
	return g.store.Announce(ctx, message)
}

func (g *guard) OnAnnouncement(answer func(context.Context, []byte) bool) (others bool) {
	return g.store.OnAnnouncement(answer)
}

func forbidden(format string, args ...any) error {
	return &holdfast.Error{Code: holdfast.CodeForbidden, Message: fmt.Sprintf(format, args...)}
}

// may returns a CodeForbidden error unless at least one of the given verbs is allowed on key.
func (e *entry) may(verb Verbs, key string) error {
	if e.grants.allow(verb, key) {
		return nil
	}
	return messages.KeyForbidden(key, e.Name, strings.Join(verb.Words(), " or "))
}

func (e *entry) mayUse(uid string) error {
	if strings.HasPrefix(uid, e.UID) {
		return nil
	}
	return messages.UIDForbidden(uid, e.Name, e.UID)
}

func (e *entry) usableUIDs(uids []string) []string {
	foreign := func(uid string) bool { return e.mayUse(uid) != nil }
	if !slices.ContainsFunc(uids, foreign) {
		return uids
	}
	return slices.DeleteFunc(slices.Clone(uids), foreign)
}

// mayChange returns a CodeForbidden error unless the caller may unlock and extend uid's holds.
func (e *entry) mayChange(uid string, tokens []holdfast.Token) error {
	if err := e.mayUse(uid); err != nil {
		return err
	}
	for i := range tokens {
		if err := e.may(Lock, tokens[i].Key); err != nil {
			return err
		}
	}
	return nil
}

// hidden is the placeholder for a key or uid that the caller may not see in a deadlock cycle.
const hidden = "(hidden)"

// redact hides the keys and owners in a deadlock error that the caller may not see. A key is
// visible if the caller may lock or list it. An owner is visible if it holds or waits for a visible
// key.
//
// Other errors need no redaction. They name only blockers on the requested keys, and the caller has
// permission to lock those keys.
func (e *entry) redact(err error) error {
	deadlock, ok := errors.AsType[*holdfast.Error](err)
	if !ok || deadlock.Code != holdfast.CodeDeadlock {
		return err
	}
	n := len(deadlock.Cycle)
	shown := func(i int) bool {
		key := deadlock.Cycle[(i+n)%n].Key
		return e.grants.allow(Lock, key) || e.grants.allow(List, key)
	}
	cycle := make([]holdfast.Link, n)
	for i, link := range deadlock.Cycle {
		cycle[i] = holdfast.Link{UID: hidden, Key: hidden}
		if shown(i) {
			cycle[i].Key = link.Key
		}
		if shown(i) || shown(i-1) {
			cycle[i].UID = link.UID
		}
	}
	return holdfast.Deadlock(cycle)
}
