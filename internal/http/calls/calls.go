// Package calls carries out lock, unlock, extend and check, whether they come as requests of their own or on a stream, and writes
// their answers in JSON. It keeps the limits on calls, and releases the holds that are bound to a connection after that has
// ended.
package calls

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/arrival"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/wire"
)

// Options configure a Runner. All fields without a "nil" or "zero" are required.
type Options struct {
	// Trusted is the same service without access control, for what the server does by itself.
	Trusted storeapi.Store

	// NonBlocking says that the service answers every call at once, except for locks that are queued.
	NonBlocking bool

	DefaultExp time.Duration // the time to live of holds if the request does not name one
	BindGrace  time.Duration // how long after the end of its connection a bound hold is released
	Limits     Limits
	Logger     *slog.Logger

	// Arrivals returns the tracked connection on which the call of ctx has arrived, or nil. Only
	// lock requests on tracked connections wait for earlier unlocks; see relock.go. Nil means that
	// no connection is tracked.
	Arrivals func(ctx context.Context) *arrival.Conn

	// Revoke revokes a grant that is not sent to the client. It is required only with Arrivals.
	Revoke func(uid string, tokens []holdfast.Token) storeapi.RevokeResult

	// Stopping ends when the server stops. Locks that wait then fail with its cause, and streams end after their last answer.
	Stopping context.Context
}

// Limits are what clients may use. Zero means no limit beyond those of package holdfast, which cannot be raised.
type Limits struct {
	Keys        int // keys in a request; at most holdfast.MaxKeys
	Key         int // bytes in a key; at most holdfast.MaxKey
	MaxInFlight int // calls at the same time, of all clients; see load

	// Wait is the longest wait of a lock that is a request of its own, for proxies with a timeout. A longer wait ends with
	// CodeLocked, and its queue position is reserved for a moment.
	Wait time.Duration
}

// Runner carries out calls. It is safe for concurrent use.
type Runner struct {
	Options // of New; they must not be changed

	service  storeapi.Store
	load     loadShedder
	bound    *boundHolds
	unlocks  unlockLog
	versions returnedVersions
}

// New returns a runner of calls to a service. The caller must call Close.
func New(service storeapi.Store, options Options) *Runner {
	r := &Runner{Options: options, service: service}
	r.bound = newBoundHolds(options, &r.unlocks)
	r.versions.started = time.Now()
	r.load.limit = int64(options.Limits.MaxInFlight)
	return r
}

// Close leaves the bound holds to expire.
func (r *Runner) Close() { r.bound.close() }

// UnderWay returns the number of calls in flight, or 0 if they are not limited.
func (r *Runner) InFlight() int { return int(r.load.inFlight.Load()) }

// Bound returns the number of holds that are bound to connections.
func (r *Runner) BoundHolds() int { return int(r.bound.count.Load()) }

// UntilStop returns a context that also ends with stopping, for a request that may
// wait. The caller must call the returned function at the end.
func WithStop(ctx, stopping context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(stopping, func() { cancel(context.Cause(stopping)) })
	return ctx, func() {
		unhook()
		cancel(nil)
	}
}

// Pending is a call that was not answered at once. Once it is answered, Finish is nil.
type Pending struct {
	// Finish appends the answer to out, or returns another Pending if the call has to wait again. It must be called.
	Finish func(ctx context.Context, out []byte) ([]byte, Pending, error)

	// InOrder says that the service has accepted the call, and answers it soon, after the
	// calls that it has accepted before. One goroutine can then wait for many answers.
	InOrder bool

	// Granted has the tokens of a lock that was answered with a grant.
	Granted []holdfast.Token
}

// Step is [Pending].Finish.
type Step = func(ctx context.Context, out []byte) ([]byte, Pending, error)

// Begin carries out the part of a call that does not wait for anything, for a goroutine that has further calls to begin. If
// that is the whole call, it appends the answer to out. Otherwise it returns a Pending.
func (r *Runner) Begin(ctx context.Context, from *Connection, body *wire.Request, out []byte) ([]byte, Pending, error) {
	var pending Pending
	if r.NonBlocking || startsWithoutBlocking(body) {
		var err error
		if out, pending, err = r.start(ctx, from, body, out); pending.Finish == nil || pending.InOrder {
			return out, pending, err
		}
	} else {
		call := *body
		pending.Finish = func(ctx context.Context, out []byte) ([]byte, Pending, error) { return r.start(ctx, from, &call, out) }
	}
	if body.Op != wire.OpCheck {
		if in, end := r.Trusted.Sequence(body.UID, body.Keys, body.Tokens); in != nil {
			pending.Finish = sequenced(pending.Finish, in, end)
		}
	}
	return out, pending, nil
}

// startable reports whether start leaves everything that takes long to a Pending, whatever the service is.
func startsWithoutBlocking(body *wire.Request) bool {
	return body.Op == wire.OpLock || body.Op == wire.OpUnlock && len(body.Rounded) == 0
}

// inTurn calls a finish in the order that [storeapi.Store.Arrange] keeps.
func sequenced(do Step, in func(context.Context) context.Context, end func()) Step {
	return func(ctx context.Context, out []byte) (_ []byte, pending Pending, err error) {
		defer func() {
			if pending.Finish == nil {
				end()
			} else {
				pending.Finish = sequenced(pending.Finish, in, end)
			}
		}()
		return do(in(ctx), out)
	}
}

// Do carries out a call that is a request of its own, not on a stream, and appends its answer to out. It returns a Pending
// for a lock that may wait in the queue; its Finish may return another one.
func (r *Runner) Do(ctx context.Context, body *wire.Request, out []byte) ([]byte, Pending, error) {
	out, pending, err := r.start(ctx, nil, body, out)
	for pending.InOrder || pending.Finish != nil && body.Wait == 0 {
		out, pending, err = pending.Finish(ctx, out)
	}
	return out, pending, err
}

// start carries out a call. What a lock or an unlock has to wait for is left to a Pending.
func (r *Runner) start(ctx context.Context, from *Connection, body *wire.Request, out []byte) (_ []byte, pending Pending, err error) {
	if !r.load.tryAcquire(body.Op, body.Wait) {
		return out, pending, wire.OverLimit("requests: too many are in flight; ask again")
	}
	defer r.releaseUnlessPending(&pending) // also after a panic
	switch body.Op {
	case wire.OpLock:
		return r.lock(ctx, from, body, out)
	case wire.OpUnlock:
		return r.unlock(ctx, from, body, out)
	case wire.OpExtend:
		out, err = r.extend(ctx, from, body, out)
	case wire.OpCheck:
		out, err = r.check(ctx, body, out)
	}
	return out, pending, err
}

// endUnlessPending counts the end of a call, unless it is pending.
func (r *Runner) releaseUnlessPending(pending *Pending) {
	if pending.Finish == nil {
		r.load.release()
	}
}

func (r *Runner) lock(ctx context.Context, from *Connection, body *wire.Request, out []byte) ([]byte, Pending, error) {
	req, err := r.lockRequest(body)
	if err != nil {
		return out, Pending{}, err
	}
	call := lockCall{LockRequest: req, from: from, bind: body.Bind, returned: r.versions.highest(), unlocks: r.unlocks.now()}
	if req.Wait > 0 {
		call.waitEnd = monotonic.Now().Add(req.Wait)
	}
	lock, err := r.service.StartLock(ctx, req)
	return r.lockStarted(ctx, &call, out, lock, err)
}

func (r *Runner) lockRequest(body *wire.Request) (holdfast.LockRequest, error) {
	req, err := body.Lock()
	if err != nil {
		return req, err
	}
	if err := r.Limits.checkKeys(len(req.Keys), func(i int) string { return req.Keys[i].Key }); err != nil {
		return req, err
	}
	if req.Exp == 0 {
		req.Exp = r.DefaultExp
	}
	return req, nil
}

// lockStarted answers a lock, or returns a Pending for its next step.
func (r *Runner) lockStarted(ctx context.Context, call *lockCall, out []byte, lock storeapi.Call[holdfast.Grant], err error) ([]byte, Pending, error) {
	switch {
	case err != nil:
		return out, Pending{}, err
	case lock.Receive != nil:
		return out, Pending{InOrder: true, Finish: r.lockStep(*call, lock.Receive)}, nil
	case lock.Wait != nil:
		req, from, wait := call.LockRequest, call.from, lock.Wait
		return out, Pending{Finish: r.lockStep(*call, func(ctx context.Context) (storeapi.Call[holdfast.Grant], error) {
			grant, err := r.wait(ctx, from, req, wait)
			return storeapi.Call[holdfast.Grant]{Result: grant}, err
		})}, nil
	}
	grant := lock.Result
	r.versions.add(grant.Tokens)
	r.bound.renewed(call.from, call.bind, call.UID, grant.Tokens, max(call.Exp, grant.Exp))
	if r.Arrivals != nil && call.mayBeRelock(grant.Tokens) {
		if arrivals := r.Arrivals(ctx); arrivals != nil {
			return out, Pending{Finish: r.confirmStep(*call, grant, arrivals)}, nil
		}
	}
	return wire.AppendGrant(out, grant), Pending{Granted: grant.Tokens}, nil
}

// lockStep returns the Step that continues a lock with the result of next.
func (r *Runner) lockStep(call lockCall, next func(context.Context) (storeapi.Call[holdfast.Grant], error)) Step {
	return func(ctx context.Context, out []byte) (_ []byte, pending Pending, err error) {
		defer r.releaseUnlessPending(&pending)
		lock, err := next(ctx)
		return r.lockStarted(ctx, &call, out, lock, err)
	}
}

// wait waits for the grant until the server stops, and for no longer than Limits.Wait.
func (r *Runner) wait(
	ctx context.Context, from *Connection, req holdfast.LockRequest, wait func(context.Context) (holdfast.Grant, error),
) (holdfast.Grant, error) {
	if req.Wait > 0 {
		until, release := WithStop(ctx, r.Stopping)
		defer release()
		ctx = until
	}
	limit := r.Limits.Wait
	if limit == 0 || from != nil || req.Wait <= limit {
		return wait(ctx)
	}
	limited, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer time.AfterFunc(limit, func() {
		end(storeapi.ErrMayReconnect) // so that the queue position is reserved, as for a client whose server is gone
	}).Stop()
	grant, err := wait(limited)
	if errors.Is(err, storeapi.ErrMayReconnect) && context.Cause(ctx) != storeapi.ErrMayReconnect {
		err = holdfast.Locked(r.conflicts(ctx, req))
	}
	return grant, err
}

// conflicts returns the blockers of a request: the holds on its keys, and the waiters ahead of it, that conflict with it.
func (r *Runner) conflicts(ctx context.Context, req holdfast.LockRequest) []holdfast.Blocker {
	blockers := []holdfast.Blocker{}
	for _, ask := range req.Keys {
		lock, err := r.Trusted.Get(ctx, ask.Key)
		if err != nil {
			break // the answer is "locked" all the same
		}
		shares := func(mode holdfast.Mode) bool {
			return ask.Mode == holdfast.Shared && ask.Limit == 0 && mode == holdfast.Shared
		}
		for _, holder := range lock.Holders {
			if holder.UID != req.UID && !shares(holder.Mode) {
				blockers = append(blockers, holdfast.Blocker{
					Key: ask.Key, UID: holder.UID, Version: holder.Version, Mode: holder.Mode, Exp: holder.Exp, Note: holder.Note,
				})
			}
		}
		for _, waiter := range lock.Waiters {
			if waiter.UID == req.UID {
				break
			}
			if !shares(waiter.Mode) {
				blockers = append(blockers, holdfast.Blocker{Key: ask.Key, UID: waiter.UID, Mode: waiter.Mode, Note: waiter.Note, Waiting: true})
			}
		}
	}
	return blockers[:min(len(blockers), holdfast.MaxBlockers)]
}

func (r *Runner) unlock(ctx context.Context, from *Connection, body *wire.Request, out []byte) ([]byte, Pending, error) {
	req, err := body.Unlock()
	if err != nil {
		return out, Pending{}, err
	}
	var returned []holdfast.Token
	req.Returned = &returned
	ctx = detach(ctx)
	r.unlocks.begin(from, req.UID, req.Tokens)
	if len(body.Rounded) > 0 {
		if err := r.checkRounded(ctx, body, r.wasUnlocked); err != nil {
			r.unlocks.end(req.UID, req.Tokens)
			return out, Pending{}, err
		}
	}
	unlock, err := r.service.StartUnlock(ctx, req)
	if err != nil || unlock.Receive == nil && unlock.Wait == nil {
		out, err = r.finishUnlock(req, out, unlock.Result, err)
		return out, Pending{}, err
	}
	return out, Pending{InOrder: unlock.Receive != nil, Finish: func(ctx context.Context, out []byte) ([]byte, Pending, error) {
		defer r.load.release()
		keys, err := unlock.Finish(detach(ctx))
		out, err = r.finishUnlock(req, out, keys, err)
		return out, Pending{}, err
	}}, nil
}

// lasting returns the context of an unlock, which is carried out once it has arrived: many clients close the connection at once.
func detach(ctx context.Context) context.Context {
	if ctx.Done() == nil {
		return ctx
	}
	return context.WithoutCancel(ctx)
}

func (r *Runner) finishUnlock(req holdfast.UnlockRequest, out []byte, keys []string, err error) ([]byte, error) {
	r.unlocks.end(req.UID, req.Tokens)
	if err != nil {
		return out, err
	}
	r.bound.forget(req.UID, req.Tokens)
	return wire.AppendUnlocked(out, keys, *req.Returned), nil
}

func (r *Runner) extend(ctx context.Context, from *Connection, body *wire.Request, out []byte) ([]byte, error) {
	req, err := body.Extend()
	if err != nil {
		return out, err
	}
	if req.Exp == 0 {
		req.Exp = r.DefaultExp
	}
	if len(body.Rounded) > 0 {
		if err := r.checkRounded(ctx, body, r.authorizeExtend); err != nil {
			return out, err
		}
	}
	extension, err := r.service.Extend(ctx, req)
	if err != nil {
		return out, err
	}
	r.versions.add(extension.Tokens)
	r.bound.renewed(from, body.Bind, req.UID, extension.Tokens, max(req.Exp, extension.Exp))
	r.bound.forget(req.UID, extension.Lost)
	return wire.AppendExtension(out, extension), nil
}

func (r *Runner) check(ctx context.Context, body *wire.Request, out []byte) ([]byte, error) {
	keys, err := body.Check()
	if err != nil {
		return out, err
	}
	if err := r.Limits.checkKeys(len(keys), func(i int) string { return keys[i] }); err != nil {
		return out, err
	}
	locked, err := r.service.Check(ctx, keys)
	if err != nil {
		return out, err
	}
	return wire.AppendChecked(out, locked), nil
}

// checkKeys refuses too many keys, and keys that are too long. A key that is named twice counts once.
func (l *Limits) checkKeys(count int, key func(i int) string) error {
	if l.Keys > 0 && count > l.Keys {
		different := map[string]bool{}
		for i := range count {
			different[key(i)] = true
		}
		if n := len(different); n > l.Keys {
			return &holdfast.Error{Code: holdfast.CodeTooLarge, Message: fmt.Sprintf("keys: %d keys; at most %d are allowed here", n, l.Keys)}
		}
	}
	if l.Key == 0 {
		return nil
	}
	for i := range count {
		if n := len(key(i)); n > l.Key {
			return &holdfast.Error{Code: holdfast.CodeTooLarge, Message: fmt.Sprintf("keys: a key of %d bytes; at most %d are allowed here", n, l.Key)}
		}
	}
	return nil
}
