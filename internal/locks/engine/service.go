package engine

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"runtime"
	"slices"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/locks/lease"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/platform/timing"
)

type Log interface {
	// Propose carries a command to [Engine.Apply] and returns the result. If ctx ends before the command is sent, the
	// error is the cause of ctx. Any later error is a [*holdfast.Error] with CodeUnavailable.
	Propose(ctx context.Context, cmd table.Command) (Result, error)

	// Verify returns when the engine has applied every command that was answered before the call, on any node.
	Verify(ctx context.Context) error
}

// Service implements [storeapi.Store] over an engine, for all stores that have one.
type Service struct {
	engine      *Engine
	log         Log
	gracePeriod time.Duration
	limits      table.Limits
	closing     context.Context // ends with Stop
	close       context.CancelFunc
	background  sync.WaitGroup // goroutines of afterGrace
}

var _ storeapi.Store = (*Service)(nil)

// NewService returns a service over an engine and its log. gracePeriod is the time for which a queue position is
// reserved when the client has lost its server; see [storeapi.ErrMayReconnect].
func NewService(e *Engine, log Log, gracePeriod time.Duration) *Service {
	e.mu.Lock()
	e.gracePeriod = gracePeriod
	e.mu.Unlock()
	s := &Service{engine: e, log: log, gracePeriod: gracePeriod}
	s.closing, s.close = context.WithCancel(context.Background())
	return s
}

// SetLimits sets the limits of the table. It must be called before the first request. A request that would exceed
// a limit is refused with CodeLimit.
func (s *Service) SetLimits(limits table.Limits) { s.limits = limits }

// Stop ends all waiting requests and watchers with CodeUnavailable, and every later request that would have
// to wait.
func (s *Service) Stop() {
	s.close()
	s.engine.feed.Close()
}

// Wait waits for the goroutines of the service to end. Call it after Stop and the last request.
func (s *Service) Wait() { s.background.Wait() }

func ErrStopping() error { return holdfast.Unavailable(nil, "the service is shutting down") }

// Lock grants all keys or none.
func (s *Service) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	return storeapi.Do(ctx, s.StartLock, req)
}

// StartLock does the part of a Lock that comes before the wait in the queue. A store whose log may take a while replaces it; see
// [SendLock].
func (s *Service) StartLock(ctx context.Context, req holdfast.LockRequest) (storeapi.Call[holdfast.Grant], error) {
	req, err := req.Normal()
	if err != nil {
		return storeapi.Call[holdfast.Grant]{}, err
	}
	end := waitDeadline(req)
	if len(req.Within) > 0 {
		if err := s.needLevel(ctx, table.Level1); err != nil {
			return storeapi.Call[holdfast.Grant]{}, err
		}
	}
	r, err := s.propose(ctx, s.lockCommand(req))
	return s.lockStarted(ctx, req, end, r, err)
}

// waitDeadline returns the time until which a request that arrives now may wait in the queue, or the zero time if it
// may not wait.
func waitDeadline(req holdfast.LockRequest) time.Time {
	if req.Wait == 0 {
		return time.Time{}
	}
	return monotonic.Now().Add(req.Wait)
}

// lockStarted turns the result of a Lock command into a Call that has its answer, or waits in the queue.
func (s *Service) lockStarted(ctx context.Context, req holdfast.LockRequest, end time.Time, r Result, err error) (storeapi.Call[holdfast.Grant], error) {
	grant, q, err := s.interpret(ctx, req, r, err)
	if q == nil {
		return storeapi.Call[holdfast.Grant]{Result: grant}, err
	}
	return storeapi.Call[holdfast.Grant]{Wait: func(ctx context.Context) (holdfast.Grant, error) { return s.waitInQueue(ctx, req, q, end) }}, nil
}

func (s *Service) lockCommand(req holdfast.LockRequest) table.Command {
	return table.Command{
		Op: table.Lock, UID: req.UID, Keys: req.Keys, Exp: req.Exp, Note: req.Note, Wait: req.Wait > 0,
		Limits: s.limits, Within: req.Within,
	}
}

// interpret turns the result of a Lock command into a grant or an error. If it returns a queue position instead, the
// request waits there. If the request was refused without a wait, an earlier attempt of the same request waits there.
func (s *Service) interpret(ctx context.Context, req holdfast.LockRequest, r Result, err error) (holdfast.Grant, *queuePosition, error) {
	switch {
	case err != nil:
		return holdfast.Grant{}, nil, err
	case r.Status == table.Granted && ctx.Err() != nil:
		return holdfast.Grant{}, nil, s.revokeUndelivered(ctx, req.UID, r.Tokens)
	case r.Status == table.Granted:
		return holdfast.Grant{Tokens: r.Tokens, Exp: r.Exp}, nil, nil
	case r.Status == table.Limited:
		return holdfast.Grant{}, nil, &holdfast.Error{Code: holdfast.CodeLimit, Message: r.OverLimit, RetryAfter: time.Second}
	case r.Status == table.Deadlock:
		return holdfast.Grant{}, nil, holdfast.Deadlock(r.Cycle)
	case r.Status == table.Rejected && r.queued == nil:
		return holdfast.Grant{}, nil, holdfast.Locked(r.Blockers)
	}
	return holdfast.Grant{}, r.queued, nil
}

// waitInQueue waits for a grant until end. When the leader has changed, it sends the Lock command again to the log of this process; if
// another node leads, raftstore sends the request there. A refusal is final: if an earlier attempt of a refused request is still
// queued, its position is cancelled first.
func (s *Service) waitInQueue(ctx context.Context, req holdfast.LockRequest, q *queuePosition, end time.Time) (holdfast.Grant, error) {
	for {
		grant, err := s.waitForGrant(ctx, q, end)
		if err != errResubmit {
			return grant, err
		}
		cmd := s.lockCommand(req)
		cmd.Wait = time.Now().Before(end)
		r, err := s.propose(ctx, cmd)
		if len(grant.Tokens) > 0 {
			// A hold of the expired grant may live longer, if it was upgraded. It stays if r has it, too.
			s.revoke(req.UID, grant.Tokens)
		}
		if err != nil {
			return holdfast.Grant{}, holdfast.Unknown(err) // the request was queued before, and may still be granted
		}
		if grant, q, err = s.interpret(ctx, req, r, nil); q == nil {
			return grant, err
		}
	}
}

// errAskAgain means that a wait has ended without an answer, because the leader has changed, or because the hold expired before it could be
// delivered. The Lock command must be sent again, and after that the expired grant, if there is one, must be revoked.
var errResubmit = errors.New("the wait has ended without an answer")

// waitForGrant waits for the grant of a queue position until end. It leaves nothing behind (rule 9): it cancels the
// position if no other request waits there, and revokes an undelivered grant. With errAskAgain, it may return an expired grant.
func (s *Service) waitForGrant(ctx context.Context, q *queuePosition, end time.Time) (holdfast.Grant, error) {
	select {
	case <-q.done:
	case <-time.After(time.Until(end)):
	case <-ctx.Done():
	case <-s.closing.Done():
	}
	ended := ctx.Err() != nil
	if ended && context.Cause(ctx) == storeapi.ErrMayReconnect {
		s.engine.reserve(q)
		s.cancelAfterGrace(q)
		return holdfast.Grant{}, storeapi.ErrMayReconnect
	}
	stopped := !ended || holdfast.ErrorCode(context.Cause(ctx)) == holdfast.CodeUnavailable // by the server, not by the client
	if stopped && s.closing.Err() != nil && !q.isDone() {
		// The position stays, so that the client can claim it from the next leader.
		return holdfast.Grant{}, holdfast.Unknown(ErrStopping())
	}
	granted, err := s.leaveQueue(ctx, q)
	switch {
	case granted != nil && ended:
		err = s.revokeUndelivered(ctx, granted.UID, granted.Tokens)
	case granted != nil:
		exp := untilExpiry(time.Now(), q.expires) // leaving the queue may have taken a while
		if exp == 0 {
			err = errResubmit
		}
		return holdfast.Grant{Tokens: slices.Clone(granted.Tokens), Exp: exp}, err
	case ended && storeapi.HadNoEffect(err):
		err = context.Cause(ctx)
	case ended:
		err = holdfast.Unknown(context.Cause(ctx))
	}
	return holdfast.Grant{}, err
}

// cancelAfterGrace cancels a reserved position after the grace period, unless its client has reconnected.
func (s *Service) cancelAfterGrace(q *queuePosition) {
	s.afterGrace(func() {
		if s.engine.endReservation(q) {
			s.waitForGrant(disconnected(), q, time.Now())
		}
	})
}

// afterGrace runs cleanUp after the grace period, until which the client may reconnect. It also serves as the pause before
// a failed command is retried. When the service stops, the next leader cleans up.
func (s *Service) afterGrace(cleanUp func()) {
	if s.closing.Err() != nil {
		return // background.Wait may have returned
	}
	s.background.Go(func() {
		if timing.Sleep(s.closing, s.gracePeriod) {
			cleanUp()
		}
	})
}

// leaveQueue removes one request from a queue position, and cancels the position if that was the last request there. It returns the
// grant if the position was granted before. Otherwise the error is CodeLocked if the request has left; errAskAgain if the position may
// still be queued at another leader; or that of the command, with an unknown outcome.
func (s *Service) leaveQueue(ctx context.Context, q *queuePosition) (*table.Grant, error) {
	cancel, err := s.engine.startCancel(q)
	if cancel == nil {
		if err == errResubmit && q.grant != nil {
			return q.grant, nil
		}
		return nil, err
	}
	r, err := s.log.Propose(context.WithoutCancel(ctx), *cancel)
	queued := s.engine.finishCancel(q, err != nil)
	if err != nil && queued {
		s.cancelAfterGrace(q)
	}
	switch {
	case !queued && q.grant != nil:
		return q.grant, nil
	case err != nil:
		return nil, holdfast.Unknown(err)
	case len(r.Blockers) == 0: // a queued position always has a blocker
		return nil, errResubmit
	}
	return nil, holdfast.Locked(r.Blockers)
}

// revokeUndelivered revokes a grant whose client has disconnected, or has withdrawn its request (rule 9), and returns the error for
// the request.
func (s *Service) revokeUndelivered(ctx context.Context, uid string, tokens []holdfast.Token) error {
	cause := context.Cause(ctx)
	if cause == storeapi.ErrMayReconnect {
		s.RevokeLater(uid, tokens)
	} else if s.revoke(uid, tokens) == storeapi.RevokeUnknown {
		return holdfast.Unknown(cause)
	}
	return cause
}

// revoke revokes the holds of a grant that no other answer delivers, and returns what the grant has left behind. A failed
// command is retried later.
func (s *Service) revoke(uid string, tokens []holdfast.Token) storeapi.RevokeResult {
	log, replicated := s.log.(replicatedLog)
	var term uint64
	if replicated {
		term = log.Term()
	}
	undo, clock, result := s.engine.undelivered(uid, tokens)
	if undo == nil {
		if result == storeapi.RevokeUnknown {
			s.RevokeAsFormerLeader(uid, tokens)
		}
		return result
	}
	r, err := s.log.Propose(context.Background(), *undo)
	if err != nil {
		s.retryRevocation(undo, clock, term)
		return storeapi.RevokeUnknown
	}
	if len(r.Tokens) < len(undo.Tokens) {
		result = min(result, storeapi.StillHeld) // the owner has asked for a hold again before the command was applied
	}
	return result
}

// repeatRevocation sends a failed revocation again after a while, or lets the next leader revoke the holds. clock has counted the grant
// as undelivered in this term. The table spares a hold if the owner has asked for it since the first attempt.
func (s *Service) retryRevocation(undo *table.Command, clock *lease.Clock, term uint64) {
	if log, replicated := s.log.(replicatedLog); replicated {
		log.RevokeAtNextLeader(term, undo.UID, func() []holdfast.Token { return s.engine.unconfirmed(undo, clock) })
	}
	s.afterGrace(func() {
		if s.engine.currentClock() != clock {
			return // a later clock may extend holds without the table
		}
		if _, err := s.log.Propose(context.Background(), *undo); err != nil {
			s.retryRevocation(undo, clock, term)
		}
	})
}

// Abandon cleans up after a Lock or Extend command whose client was told that the outcome is unknown. It
// ignores other commands.
//
// A client that was willing to wait asks again, and must not lose its turn: its queue position, or its grant,
// is reserved as if its server had failed.
func (s *Service) Abandon(cmd *table.Command, r Result) {
	switch {
	case cmd.Wait && r.Status == table.Granted:
		s.RevokeLater(cmd.UID, r.Tokens)
	case cmd.Wait && r.queued != nil:
		s.engine.reserve(r.queued)
		s.cancelAfterGrace(r.queued)
	case r.Status == table.Granted, cmd.Op == table.Extend:
		s.revoke(cmd.UID, r.Tokens)
	case r.queued != nil:
		s.waitForGrant(disconnected(), r.queued, time.Now())
	}
}

// disconnected is the ctx of a client that has disconnected.
func disconnected() context.Context {
	ctx, leave := context.WithCancel(context.Background())
	leave()
	return ctx
}

func (s *Service) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	req, err := req.Normal()
	if err != nil {
		return nil, err
	}
	r, err := s.propose(ctx, unlockCommand(req))
	return unlockedKeys(req, r, err)
}

// StartUnlock leaves nothing to the Call, as StartLock.
func (s *Service) StartUnlock(ctx context.Context, req holdfast.UnlockRequest) (storeapi.Call[[]string], error) {
	keys, err := s.Unlock(ctx, req)
	return storeapi.Call[[]string]{Result: keys}, err
}

func unlockCommand(req holdfast.UnlockRequest) table.Command {
	return table.Command{Op: table.Unlock, UID: req.UID, Tokens: req.Tokens}
}

// unlockedKeys returns the keys that an Unlock command has released, and sets req.Returned.
func unlockedKeys(req holdfast.UnlockRequest, r Result, err error) ([]string, error) {
	if err != nil {
		return nil, err
	}
	if req.Returned != nil {
		*req.Returned = r.Returned
	}
	return lists.Map(r.Tokens, func(t holdfast.Token) string { return t.Key }), nil
}

func (s *Service) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	req, err := req.Normal()
	if err != nil {
		return holdfast.Extension{}, err
	}
	if req.Tokens == nil {
		return s.extendAll(ctx, req)
	}
	r, err := s.propose(ctx, table.Command{Op: table.Extend, UID: req.UID, Tokens: req.Tokens, Exp: req.Exp})
	if err != nil {
		return holdfast.Extension{}, err
	}
	return holdfast.Extension{Tokens: r.Tokens, Lost: r.Lost, Exp: r.Exp}, nil
}

// extendAll extends all holds of the uid. It does so in batches, so that other requests are carried out in between.
func (s *Service) extendAll(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	var all holdfast.Extension
	var end time.Time // when the first of the holds expires
	for tokens := s.engine.tokensOf(req.UID, ""); len(tokens) > 0; tokens = s.engine.tokensOf(req.UID, tokens[len(tokens)-1].Key) {
		if len(tokens) < holdBatch && len(all.Tokens) == 0 {
			break
		}
		r, err := s.propose(ctx, table.Command{Op: table.Extend, UID: req.UID, Tokens: tokens, Exp: req.Exp})
		switch {
		case err != nil && len(all.Tokens) > 0:
			return holdfast.Extension{}, holdfast.Unknown(err) // the batches before are extended
		case err != nil:
			return holdfast.Extension{}, err
		}
		if until := time.Now().Add(r.Exp); len(r.Tokens) > 0 && (end.IsZero() || until.Before(end)) {
			end = until
		}
		all.Tokens = append(all.Tokens, r.Tokens...) // not r.Lost: the caller has not named these holds
		runtime.Gosched()                            // let requests that wait for the engine go first
	}
	if len(all.Tokens) > 0 {
		all.Exp = untilExpiry(time.Now(), end)
		return all, nil
	}
	r, err := s.propose(ctx, table.Command{Op: table.Extend, UID: req.UID, Exp: req.Exp})
	if err != nil {
		return holdfast.Extension{}, err
	}
	return holdfast.Extension{Tokens: r.Tokens, Exp: r.Exp}, nil
}

func (s *Service) propose(ctx context.Context, cmd table.Command) (Result, error) {
	if ctx.Err() != nil {
		return Result{}, context.Cause(ctx)
	}
	return s.log.Propose(ctx, cmd)
}

// read returns what from reads once the engine has applied every command that was answered before. invalid is why the request is refused;
// nil if it is valid.
func read[T any](ctx context.Context, s *Service, invalid error, get func() T) (result T, err error) {
	if err = invalid; err == nil {
		err = s.verify(ctx)
	}
	if err == nil {
		result = get()
	}
	return result, err
}

func (s *Service) Check(ctx context.Context, keys []string) (bool, error) {
	return read(ctx, s, holdfast.ValidKeys(keys), func() bool { return s.engine.anyHeld(keys) })
}

func (s *Service) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	req, invalid := req.Normal()
	return read(ctx, s, invalid, func() holdfast.Page { return s.engine.list(req) })
}

func (s *Service) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return s.GetLimited(ctx, key, 0)
}

func (s *Service) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	invalid := cmp.Or(holdfast.ValidKey(key), holdfast.ValidLimit(limit))
	return read(ctx, s, invalid, func() holdfast.Lock { return s.engine.get(key, cmp.Or(limit, math.MaxInt)) })
}

func (s *Service) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	return read(ctx, s, holdfast.ValidKeys(keys), func() []holdfast.Lock { return s.engine.firstHolders(keys) })
}

// Count returns the numbers of holds and waiters in this process. On a follower, they may be slightly out of date.
func (s *Service) Count(context.Context) (holdfast.Count, error) { return s.engine.size(), nil }

func (s *Service) Watch(ctx context.Context, req holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	req, invalid := req.Normal()
	return read(ctx, s, invalid, func() iter.Seq2[holdfast.Event, error] { return s.engine.feed.Watch(ctx, req) })
}

func (s *Service) verify(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return s.log.Verify(ctx)
}
