package redisapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/lists"
)

// LOCK value milliseconds wait key [key ...] waits in the queue, where SET NX is refused. The value names the owner, so
// the same command again returns the same hold, or continues to wait at the same queue position.
//
// Clients give up when a command takes too long, and so repeat LOCK with a short wait. In between, the request stays in the
// queue for keepPosition. If it is granted then, the grant is revoked at once, and the next request gets the keys.

const (
	minOwner     = 16 // bytes of a value that names an owner: another client must not use the same one by chance
	keepPosition = time.Second
)

func lock(s *session, j *job, args []string) reply {
	if s.queued != nil {
		s.failTransaction()
		return failf("LOCK inside MULTI is not allowed: send it alone, with all keys to be locked")
	}
	keys := s.names(args[3:])
	req, err := s.lockRequest(args, keys)
	if err != nil {
		return refusalOf(err)
	}
	access := s.access
	j.keys, j.barrier, j.waits = keys, true, req.Wait > 0
	j.run = func() (reply, holdfast.UnlockRequest) {
		turn := s.server.order.begin(access.ctx, &s.input, j, step{keys: keys, effect: takes})
		turn.yield(access.ctx, req.Exp)
		turn.end()
		grant, err := access.lockInQueue(req)
		switch {
		case holdfast.ErrorCode(err) == holdfast.CodeLocked:
			return nil, holdfast.UnlockRequest{}
		case err != nil:
			return refusalOf(err), holdfast.UnlockRequest{}
		}
		versions := lists.Map(grant.Tokens, func(t holdfast.Token) reply { return int64(t.Version) })
		return list(versions), holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens}
	}
	return nil
}

// lockRequest reads the arguments of LOCK. keys are the names of its keys.
func (s *session) lockRequest(args, keys []string) (holdfast.LockRequest, error) {
	value := args[0]
	if len(value) < minOwner {
		return holdfast.LockRequest{}, failf("the value names the owner, and must have at least %d bytes: use a new random one for each lock", minOwner)
	}
	if err := checkValue(value); err != nil {
		return holdfast.LockRequest{}, err
	}
	exp, err := readLifetime("lock", "PX", args[1])
	if err != nil {
		return holdfast.LockRequest{}, err
	}
	wait, err := duration(args[2], time.Millisecond, false)
	switch {
	case err != nil:
		return holdfast.LockRequest{}, err
	case wait < 0:
		return holdfast.LockRequest{}, failf("timeout is negative")
	}
	sum := sha256.Sum256([]byte(value))
	owner := s.uidPrefix() + hex.EncodeToString(sum[:minOwner])
	return holdfast.LockRequest{UID: owner, Keys: holdfast.Keys(keys...), Exp: exp, Wait: wait, Note: noteOf(value)}.Normal()
}

// lockInQueue locks the keys, and waits for them no longer than req.Wait, until the client disconnects or until the server
// stops. The request may stay in the queue for longer: see keepPosition.
func (a *access) lockInQueue(req holdfast.LockRequest) (holdfast.Grant, error) {
	s := a.server
	if req.Wait == 0 {
		return s.service.Lock(a.lockCtx, req)
	}
	over := time.After(req.Wait)
	req.Wait = min(req.Wait+keepPosition, holdfast.MaxWait)

	type outcome struct {
		holdfast.Grant
		error
	}
	ctx, end := context.WithCancelCause(a.ctx)
	answer := make(chan outcome, 1)
	s.running.Go(func() {
		defer end(nil)
		o := outcome{error: errPanicked}
		s.panics(func() { o.Grant, o.error = s.service.Lock(ctx, req) })
		answer <- o
	})
	var err error
	select {
	case o := <-answer:
		return o.Grant, o.error
	case <-over:
		err = holdfast.Locked(nil)
	case <-a.lockCtx.Done():
		err = context.Cause(a.lockCtx)
	case <-s.stopped.Done():
		err = holdfast.Unavailable(nil, "the server is shutting down")
	}
	s.running.Go(func() {
		select {
		case <-ctx.Done(): // Lock has returned
		case <-time.After(keepPosition):
			end(errLeft)
		case <-s.stopped.Done():
			end(storeapi.ErrMayReconnect) // another server may continue the request
		}
		if o := <-answer; o.error == nil {
			s.revoker.Revoke(req.UID, o.Tokens)
		}
	})
	return holdfast.Grant{}, err
}
