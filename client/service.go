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

// Each call validates its request before it sends it: the JSON would hide from the
// server what is wrong with some of them, such as bytes that are not UTF-8.

// Lock is for programs that keep tokens themselves; most want [Client.Do], which also extends the hold. It grants all keys or none.
// Without an Exp the server decides how long they stay locked: 1 s, unless it has another default. When the request has to be sent
// again, it waits for what is left of req.Wait.
//
// When ctx ends, the client withdraws the request: only what another call with the same uid was granted stays locked. A grant
// that has just arrived is returned, so check the error before ctx. If the server is silent, Lock returns 0.1 s after a deadline,
// and 2 s after a cancellation, and the request is withdrawn in the background.
func (c *Client) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	named := holdRequest{LockRequest: req, requestID: c.caller.NewRequestID()}
	var began clock.Instant
	if c.observer != nil {
		began = clock.Now()
	}
	if c.owners.retainedCount.Load() > 0 {
		defer c.endLock(req.UID, c.owners.beginLock(req.UID, req.Keys))
	}
	grant, outcome, err := c.lock(ctx, named)
	if c.owners.retainedCount.Load() > 0 {
		c.owners.granted(req.UID, grant.Tokens)
	}
	if outcome.Abandoned {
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

// lock is Lock, but undoes nothing.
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
	call := &rpc.Call{Op: wire.OpLock, Lock: normal, Bind: req.bind, RequestID: req.requestID, Timeout: req.patience}
	body, err := c.caller.Do(ctx, call)
	if err != nil {
		rejection, rejected := errors.AsType[*holdfast.Error](err)
		call.Abandoned = call.Abandoned || rejected && rejection.OutcomeUnknown
		return holdfast.Grant{}, call.Outcome, c.annotateSelfBlock(ctx, err)
	}
	grant, err := wire.ReadGrantOf(body, normal.Keys)
	return grant, call.Outcome, err
}

// Unlock releases the holds that req names exactly, and returns their keys. If an answer was lost, the keys that it named are
// missing in the next one. Unlock retries after CodeLimit, as it does after CodeUnavailable.
//
// As [Held.Unlock], it goes on for up to 5 s after a cancellation, and for 0.1 s after a deadline. It then returns the cause of
// ctx, as each call does, but also the keys if a server has answered. If none answers by then, or within [Options.Patience], the
// client goes on in the background.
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
	// Only now, since a context that outlasts ctx costs a fifth of the call.
	if !usual || ctx.Err() != nil && !rpc.Responded(ctx, err) {
		late, cancel := c.unlockContext(ctx, limit)
		defer cancel()
		keys, _, err = c.unlock(late, req, false)
	}
	c.endUnlock(inFlight) // before the observer runs, which may lock the keys again
	err = withContextCause(ctx, err)
	if c.observer != nil {
		c.observer.Observe(ctx, Event{Type: Released, UID: req.UID, Tokens: req.Tokens, Err: err})
	}
	if err == nil && ctx.Err() != nil {
		err = rpc.ContextError(ctx)
	}
	return keys, err
}

// Release is Unlock for a program whose work needs the keys to the end: it returns [ErrEnded] if one of the tokens was no longer held,
// since its time was over or it was released by force.
func (c *Client) Release(ctx context.Context, uid string, tokens ...holdfast.Token) error {
	var before []holdfast.Token // released by an attempt whose answer was lost
	keys, err := c.Unlock(ctx, holdfast.UnlockRequest{UID: uid, Tokens: tokens, Returned: &before})
	if err == nil && len(keys)+len(before) < len(tokens) {
		held := slices.DeleteFunc(slices.Clone(tokens), func(t holdfast.Token) bool { return !slices.Contains(keys, t.Key) })
		err = endedError(tokens, append(held, before...))
	}
	return err
}

// send sends a call. If it ends with errNoAnswer, the error is that of its last attempt, which says more: a server refused, or
// could not be reached.
func (c *Client) send(ctx context.Context, call *rpc.Call) ([]byte, error) {
	body, err := c.caller.Do(ctx, call)
	if errors.Is(err, errNoResponse) {
		err = cmp.Or(call.LastError, errNoResponse)
	}
	return body, err
}

// ask sends a call, and reads its answer.
func callAndDecode[A any](ctx context.Context, c *Client, call *rpc.Call, read func(body []byte) (A, error)) (result A, err error) {
	body, err := c.send(ctx, call)
	if err != nil {
		return result, err
	}
	return read(body)
}

// unlock is Unlock, but ends with ctx, and reports whether the first attempt was answered. Without an answer it goes on in the
// background, unless again says that the caller calls it again after the end of ctx.
func (c *Client) unlock(ctx context.Context, req holdfast.UnlockRequest, callerRetries bool) (_ []string, first bool, err error) {
	req, err = req.Normal()
	if err != nil {
		return nil, false, err
	}
	began := monotonic.Now()
	call := &rpc.Call{Op: wire.OpUnlock, Unlock: req}
	body, err := c.send(ctx, call)
	if willRetry := callerRetries && ctx.Err() != nil; !willRetry && !rpc.Responded(ctx, err) && !c.caller.LeftToServer(ctx) {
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

// Extend renews the time to live of holds. Without an Exp the server decides.
func (c *Client) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	extension, _, err := c.extend(ctx, req, false)
	return extension, err
}

// extend is Extend, and returns the grace of holds that are bound.
func (c *Client) extend(ctx context.Context, req holdfast.ExtendRequest, bind bool) (holdfast.Extension, time.Duration, error) {
	if _, err := req.Normal(); err != nil {
		return holdfast.Extension{}, 0, err
	}
	if req.Tokens != nil && len(req.Tokens) == 0 {
		return holdfast.Extension{}, 0, nil // a server refuses it
	}
	if err := c.finishUnlocks(ctx, req.UID, 0, func(token holdfast.Token) bool {
		return req.Tokens == nil || slices.Contains(req.Tokens, token)
	}); err != nil {
		return holdfast.Extension{}, 0, err
	}
	call := &rpc.Call{Op: wire.OpExtend, Bind: bind, Body: func(dst []byte) []byte { return wire.AppendExtend(dst, req) }}
	extension, err := callAndDecode(ctx, c, call, wire.ReadExtension)
	return extension, call.Grace, err
}

// Check reports whether one of the keys is held.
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

// List returns one page of the keys that are held or waited for.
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

// GetLimited is Get with at most the first limit waiters; zero means all. If there are more, QueueLength is their number.
func (c *Client) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	if err := cmp.Or(holdfast.ValidKey(key), holdfast.ValidLimit(limit)); err != nil {
		return holdfast.Lock{}, err
	}
	return callAndDecode(ctx, c, &rpc.Call{
		Method: http.MethodGet, Path: "locks/" + key, EscapedPath: "locks/" + pathSegment(key),
		ResponseField: "holders", Query: queryOf(map[string]any{"limit": limit}),
	}, wire.Read[holdfast.Lock])
}

// Force releases the holds on a key up to req.MaxVersion. If that is zero, the client first asks for the newest version, so that
// a proxy that repeats the request cannot end the hold of the next owner. Without the right to list the key it cannot do that;
// then, and with [holdfast.VersionEnd], the request ends whatever is held when it arrives. It is not sent again if an earlier
// attempt may have succeeded.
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
	if req.By != "" { // between the nodes of a cluster; other servers ignore it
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

// newestVersion returns the newest version that holds the key; 1, which no hold has,
// if the key is free; and 0 if the caller has no right to know.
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

// queryOf returns the parameters of a query. It leaves out those with the zero value of their type.
func queryOf(parameters map[string]any) url.Values {
	query := url.Values{}
	for name, value := range parameters {
		if !reflect.ValueOf(value).IsZero() {
			query.Set(name, fmt.Sprint(value))
		}
	}
	return query
}

// pathSegment encodes a key as one segment of a path.
func pathSegment(key string) string {
	if key == "." || key == ".." { // a proxy would resolve them
		return strings.Repeat("%2E", len(key))
	}
	return url.PathEscape(key)
}
