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

// This file implements "LOCK value milliseconds wait key [key ...]", a command that Redis does not
// have. It acquires locks like SET NX, but waits in the queue if a key is taken. The value
// identifies the owner, so retrying the command returns the same hold, or resumes waiting at the
// same queue position.
//
// Client libraries time out on slow commands, so programs call LOCK repeatedly with a short wait.
// After each call, the request stays in the queue for the duration keepPosition, so that the next
// call keeps its place. If the request is granted between two calls, the grant is revoked
// immediately and the keys go to the next waiter.

const (
	minOwner = 16 // minimum length of the value, so that clients do not collide by chance
	// ownerHashBytes is how much of the value's hash forms the UID. It must never change: all servers
	// have to derive the same UID from a value.
	ownerHashBytes = 16

	keepPosition = time.Second
)

func lock(s *session, j *job, args []string) reply {
	if s.queued != nil {
		s.failTransaction()
		return errorf("LOCK inside MULTI is not allowed: send it alone, with all keys to be locked")
	}
	keys := s.names(args[3:])
	req, err := s.lockRequest(args, keys)
	if err != nil {
		return toErrorReply(err)
	}
	access, watched := s.access, s.watched
	j.keys, j.barrier, j.waits = keys, true, req.Wait > 0
	j.run = func() reply {
		ticket := s.server.order.begin(access.ctx, &s.input, j, step{keys: keys, effect: acquires})
		ticket.yield(access.ctx, req.Exp)
		ticket.end()
		grant, err := access.lockInQueue(req)
		switch {
		case holdfast.ErrorCode(err) == holdfast.CodeLocked:
			return nil
		case err != nil:
			return toErrorReply(err)
		}
		watched.observeGrant(grant.Tokens)
		versions := lists.Map(grant.Tokens, func(t holdfast.Token) reply { return int64(t.Version) })
		j.granted = holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens}
		return list(versions)
	}
	return nil
}

// lockRequest parses the arguments of LOCK. The keys argument holds the command's Redis keys,
// already converted to lock names.
func (s *session) lockRequest(args, keys []string) (holdfast.LockRequest, error) {
	value := args[0]
	if len(value) < minOwner {
		return holdfast.LockRequest{}, errorf("the value names the owner, and must have at least %d bytes: use a new random one for each lock", minOwner)
	}
	if err := checkValue(value); err != nil {
		return holdfast.LockRequest{}, err
	}
	exp, err := parseTTLOption("lock", "PX", args[1])
	if err != nil {
		return holdfast.LockRequest{}, err
	}
	wait, err := parseTTL(args[2], time.Millisecond, false)
	switch {
	case err != nil:
		return holdfast.LockRequest{}, err
	case wait < 0:
		return holdfast.LockRequest{}, errorf("timeout is negative")
	}
	sum := sha256.Sum256([]byte(value))
	owner := s.uidPrefix() + hex.EncodeToString(sum[:ownerHashBytes])
	return holdfast.LockRequest{UID: owner, Keys: holdfast.Keys(keys...), Exp: exp, Wait: wait, Note: noteOf(value)}.Normal()
}

// lockInQueue acquires the keys of req, waiting in the queue if necessary. It stops waiting if
// req.Wait passes, the client disconnects, or the server shuts down. The request itself may stay in
// the queue for up to keepPosition longer, so that a retry keeps its place.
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
	result := make(chan outcome, 1)
	s.running.Go(func() {
		defer end(nil)
		o := outcome{error: errPanicked}
		s.recoverPanic(func() { o.Grant, o.error = s.service.Lock(ctx, req) })
		result <- o
	})
	var err error
	select {
	case o := <-result:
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
			end(errDisconnected)
		case <-s.stopped.Done():
			end(storeapi.ErrMayReconnect) // the client may retry at another server
		}
		if o := <-result; o.error == nil {
			s.revoker.Revoke(req.UID, o.Tokens)
		}
	})
	return holdfast.Grant{}, err
}
