package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"holdfast"
	"holdfast/client/internal/clock"
	"holdfast/client/internal/rpc"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire"
)

// Each call validates its request before sending it, because JSON encoding would hide some mistakes
// from the server, such as invalid UTF-8.

// Lock locks all keys or none, and does not renew them. It is meant for programs that manage tokens
// themselves; most should use [Client.Do]. If req.Exp is zero, the server's default TTL applies,
// which is 1 s unless configured otherwise. A retried request waits only for the remainder of
// req.Wait.
//
// If ctx is derived from the context of a hold, a request that waits is nested in that hold. As
// with [Client.Do], it fails with CodeDeadlock if the wait could never end.
//
// If ctx is done before the keys are granted, the client withdraws the request, so that it leaves
// no keys locked. This does not release keys that another call with the same uid was granted. If
// the server does not respond, Lock returns 0.1 s after a deadline or 2 s after a cancellation, and
// withdraws the request in the background.
//
// A grant that arrives at the last moment is still returned. Lock can therefore succeed although
// ctx is done, so check the error before checking ctx.
func (c *Client) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	named := holdRequest{LockRequest: req, requestID: c.caller.NewRequestID()}
	var began clock.Instant
	if c.observer != nil {
		began = clock.Now()
	}
	if c.owners.retainedCount.Load() > 0 {
		defer c.endLock(req.UID, c.owners.beginLock(req.UID, req.Keys))
	}
	grant, outcome, err := c.lockNested(ctx, named)
	if c.owners.retainedCount.Load() > 0 {
		c.owners.granted(req.UID, grant.Tokens)
	}
	switch {
	case outcome.Abandoned && c.caller.Forwards():
		err = &wire.OutcomeUnknownError{Err: err}
	case outcome.Abandoned:
		c.revoke(ctx, named, nil)
	}
	if c.observer != nil {
		e := Event{Type: Granted, UID: req.UID, Keys: req.Keys, Tokens: grant.Tokens, Took: began.Elapsed(), Err: err}
		if err != nil {
			e.Type = Refused
		}
		c.observer.Observe(ctx, e)
	}
	return grant, err
}

// lockNested is like lock, but includes the holds that enclose ctx in deadlock detection.
func (c *Client) lockNested(ctx context.Context, req holdRequest) (holdfast.Grant, rpc.Outcome, error) {
	if req.Wait > 0 && outerHold(ctx) != nil {
		if _, err := req.Normal(); err != nil { // an impossible weight is no deadlock
			return holdfast.Grant{}, rpc.Outcome{}, err
		}
		if err := c.checkNested(ctx, &req.LockRequest); err != nil {
			return holdfast.Grant{}, rpc.Outcome{}, err
		}
		req.Within = c.outerOwners(ctx, req.UID, req.Within)
	}
	return c.lock(ctx, req)
}

// lock sends a lock request, after completing any earlier unlocks of the same keys by the same
// owner. If the outcome is Abandoned, the caller must call revoke.
func (c *Client) lock(ctx context.Context, req holdRequest) (holdfast.Grant, rpc.Outcome, error) {
	normal, err := req.Normal()
	if err != nil {
		return holdfast.Grant{}, rpc.Outcome{}, err
	}
	normal.Exp = req.Exp
	if err := c.finishUnlocks(ctx, req.UID, req.patience, func(token holdfast.Token) bool {
		return slices.ContainsFunc(req.Keys, func(ask holdfast.Ask) bool { return ask.Key == token.Key })
	}); err != nil {
		return holdfast.Grant{}, rpc.Outcome{}, err
	}
	call := &rpc.Call{Op: wire.OpLock, Lock: normal, Bind: req.bind, RequestID: req.requestID, Timeout: req.patience, Final: req.final}
	if _, err := c.caller.Do(ctx, call); err != nil {
		rejection, rejected := errors.AsType[*holdfast.Error](err)
		call.Abandoned = call.Abandoned || rejected && rejection.OutcomeUnknown
		return holdfast.Grant{}, call.Outcome, c.annotateSelfBlock(ctx, err)
	}
	return call.Grant, call.Outcome, nil
}

// Unlock releases the holds that match req exactly, and returns their keys. If a response is lost
// and the request is retried, the result omits the keys that the first attempt released. Unlock
// retries after CodeLimit as well as after CodeUnavailable.
//
// Like [Held.Unlock], it keeps trying for up to 5 s after ctx is canceled, and for 0.1 s after the
// deadline of ctx. If ctx is done, Unlock returns the cause of ctx even if the unlock succeeded.
// The released keys are returned along with that error.
//
// If no server responds in that time, or within [Options.Patience], the client keeps retrying in
// the background.
func (c *Client) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	limit := noLimit
	if c.caller.InOutage.Load() {
		limit = c.longestUnlock()
	}
	var keys []string
	var err error
	inFlight := c.beginUnlock(req.UID, req.Tokens)
	usual := limit == noLimit && ctx.Err() == nil
	if usual {
		keys, _, err = c.unlock(ctx, req, true)
	}
	// An unlock must be sent even if ctx is done. It also must not block for long if the servers
	// are known to be down. Both cases need a context that is detached from ctx and has its own
	// time limit. The usual case above avoids creating such a context, which would make an unlock
	// about 20% more expensive.
	if !usual || ctx.Err() != nil && !rpc.Responded(ctx, err) {
		detachedCtx, cancel := c.unlockContext(ctx, limit)
		defer cancel()
		keys, _, err = c.unlock(detachedCtx, req, false)
	}
	// End the unlock before calling the observer, which may lock the same keys again.
	c.endUnlock(inFlight)
	err = withContextCause(ctx, err)
	if c.observer != nil {
		c.observer.Observe(ctx, Event{Type: Released, UID: req.UID, Tokens: req.Tokens, Err: err})
	}
	if err == nil && ctx.Err() != nil {
		err = rpc.ContextError(ctx)
	}
	return keys, err
}

// Release is like Unlock, but returns [ErrEnded] if any of the tokens was no longer held because it
// had expired or was released by force. Use it to confirm that the keys were held until the work
// finished.
func (c *Client) Release(ctx context.Context, uid string, tokens ...holdfast.Token) error {
	var alreadyReleased []holdfast.Token // tokens released by an earlier attempt whose response was lost
	keys, err := c.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: tokens, Returned: &alreadyReleased})
	if err == nil && len(keys)+len(alreadyReleased) < len(tokens) {
		held := slices.DeleteFunc(slices.Clone(tokens), func(t holdfast.Token) bool { return !slices.Contains(keys, t.Key) })
		err = endedError(tokens, append(held, alreadyReleased...))
	}
	return err
}

// send sends a call and returns the response body. If one of this package's own timeouts ends the
// call (see errNoResponse), send returns the error of the last attempt. That error says whether the
// server rejected the call or was unreachable.
func (c *Client) send(ctx context.Context, call *rpc.Call) ([]byte, error) {
	body, err := c.caller.Do(ctx, call)
	if errors.Is(err, errNoResponse) {
		err = cmp.Or(call.LastError, errNoResponse)
	}
	return body, err
}

// callAndDecode sends a call, and decodes the response body with the given read function.
func callAndDecode[A any](ctx context.Context, c *Client, call *rpc.Call, read func(body []byte) (A, error)) (result A, err error) {
	body, err := c.send(ctx, call)
	if err != nil {
		return result, err
	}
	return read(body)
}

// unlock sends an unlock request, and retries it only until ctx is done. The firstAttempt result is
// true if the request succeeded without a retry.
//
// If no server responds, unlock normally queues a background retry. Set callerRetries to promise
// that the caller will retry with a new context if ctx is done. When ctx is done, unlock then
// leaves the retry to the caller.
func (c *Client) unlock(ctx context.Context, req holdfast.UnlockRequest, callerRetries bool) (_ []string, firstAttempt bool, err error) {
	req, err = req.Normal()
	if err != nil {
		return nil, false, err
	}
	began := monotonic.Now()
	call := &rpc.Call{Op: wire.OpUnlock, Unlock: req}
	body, err := c.send(ctx, call)
	if willRetry := callerRetries && ctx.Err() != nil; !willRetry && !rpc.Responded(ctx, err) && !c.caller.Forwards() {
		c.recordOutage(began)
		c.unlockLater(req)
	}
	if err != nil {
		return nil, false, err
	}
	response, err := wire.ReadUnlockedOf(body, req.Tokens)
	if req.Returned != nil {
		*req.Returned = response.Returned
	}
	return response.Unlocked, call.LastError == nil, err
}

// Extend renews holds. If req.Exp is zero, the server's default TTL applies.
func (c *Client) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	extension, _, err := c.extend(ctx, req, false)
	return extension, err
}

// extend implements Extend. It also returns the grace period if the holds are bound to the
// connection, and zero otherwise.
func (c *Client) extend(ctx context.Context, req holdfast.ExtendRequest, bind bool) (holdfast.Extension, time.Duration, error) {
	if _, err := req.Normal(); err != nil {
		return holdfast.Extension{}, 0, err
	}
	if req.Tokens != nil && len(req.Tokens) == 0 {
		return holdfast.Extension{}, 0, nil // a server would reject an empty list
	}
	if err := c.finishUnlocks(ctx, req.UID, 0, func(token holdfast.Token) bool {
		return req.Tokens == nil || slices.Contains(req.Tokens, token)
	}); err != nil {
		return holdfast.Extension{}, 0, err
	}
	call := &rpc.Call{Op: wire.OpExtend, Bind: bind, Extend: req}
	if _, err := c.send(ctx, call); err != nil {
		return holdfast.Extension{}, 0, err
	}
	return call.Extension, call.Grace, nil
}

// Check reports whether any of the keys is held.
func (c *Client) Check(ctx context.Context, keys []string) (bool, error) {
	return c.check(ctx, keys, 0)
}

func (c *Client) check(ctx context.Context, keys []string, patience time.Duration) (bool, error) {
	if err := holdfast.ValidKeys(keys); err != nil {
		return false, err
	}
	call := &rpc.Call{Op: wire.OpCheck, Timeout: patience, Body: func(dst []byte) []byte { return wire.AppendCheck(dst, keys) }}
	return callAndDecode(ctx, c, call, wire.ReadChecked)
}

// List returns one page of the keys that have holders or waiters.
func (c *Client) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	req, err := req.Normal()
	if err != nil {
		return holdfast.Page{}, err
	}
	query := queryOf(map[string]any{
		"prefix": req.Prefix, "uid": req.UID, "waited": req.Waited, "limit": req.Limit, "after": req.After,
		"waiters": req.Waiters, "search": req.Search, "sort": req.Sort,
	})
	return callAndDecode(ctx, c, &rpc.Call{Method: http.MethodGet, Path: "locks", ResponseField: "locks", Query: query}, wire.Read[holdfast.Page])
}

// Get returns the state of one key.
func (c *Client) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return c.GetLimited(ctx, key, 0)
}

// GetLimited is like Get, but returns only the first limit waiters. Zero means all. If waiters are
// omitted, QueueLength is set to the total number.
func (c *Client) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	if err := cmp.Or(holdfast.ValidKey(key), holdfast.ValidLimit(limit)); err != nil {
		return holdfast.Lock{}, err
	}
	return callAndDecode(ctx, c, &rpc.Call{
		Method: http.MethodGet, Path: "locks/" + key, EscapedPath: "locks/" + pathSegment(key),
		ResponseField: "holders", Query: queryOf(map[string]any{"limit": limit}),
	}, wire.Read[holdfast.Lock])
}

// Force releases the holds on a key whose versions are at most req.MaxVersion. It does not retry if
// an earlier attempt may have succeeded.
//
// If req.MaxVersion is zero, Force first looks up the newest version among the key's holders and
// uses that. This protects the next owner: if a proxy duplicates the request, the duplicate cannot
// release a hold that was granted in between.
//
// There is no such protection if the caller lacks permission to list the key, or if req.MaxVersion
// is [holdfast.VersionEnd]. The request then releases whatever is held when it arrives.
func (c *Client) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	requested := req.MaxVersion
	req, err := req.Normal()
	if err != nil {
		return nil, err
	}
	if requested == 0 {
		if req.MaxVersion, err = c.newestVersion(ctx, req.Key); err != nil {
			return nil, err
		}
	}
	header := http.Header{}
	// A cluster node that forwards the request to the leader names the original caller in the
	// Holdfast-By header. Servers ignore that header if any other client sends it.
	if req.By != "" {
		header.Set("Holdfast-By", url.QueryEscape(req.By))
	}
	return callAndDecode(ctx, c, &rpc.Call{
		Method:        http.MethodDelete,
		Header:        header,
		Path:          "locks/" + req.Key,
		EscapedPath:   "locks/" + pathSegment(req.Key),
		ResponseField: "released",
		Query: queryOf(map[string]any{
			"reason": req.Reason, "max_version": req.MaxVersion, "uid": req.UID, "as_of": req.AsOf,
		}),
		NoRetry: true,
	}, wire.ReadReleased)
}

// newestVersion returns the highest version among the key's holders. If the key is free, it returns
// 1, which is lower than any real version. If the caller lacks permission to list the key, it
// returns 0.
func (c *Client) newestVersion(ctx context.Context, key string) (uint64, error) {
	lock, err := c.Get(ctx, key)
	if holdfast.ErrorCode(err) == holdfast.CodeForbidden {
		return 0, nil
	}
	newest := uint64(1)
	for _, holder := range lock.Holders {
		newest = max(newest, holder.Version)
	}
	return newest, err
}

// queryOf converts parameters to a URL query, omitting zero values.
func queryOf(parameters map[string]any) url.Values {
	query := url.Values{}
	for name, value := range parameters {
		if !reflect.ValueOf(value).IsZero() {
			query.Set(name, fmt.Sprint(value))
		}
	}
	return query
}

// pathSegment escapes key for use as a single path segment.
func pathSegment(key string) string {
	// Escape the dots, which a proxy would otherwise resolve as a relative path.
	if key == "." || key == ".." {
		return strings.Repeat("%2E", len(key))
	}
	return url.PathEscape(key)
}
