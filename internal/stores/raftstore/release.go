package raftstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"holdfast"
	"holdfast/internal/locks/latch"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/wire/messages"
)

// Once an unlock has reached this node, the node keeps retrying it. It does so even if the leader
// dies, a single node's disk is temporarily full, or the client disconnects.
//
// A retry cannot release a newer hold by mistake. The unlock names a fencing token, and no later
// hold has the same token. A retry may also find that an earlier attempt with an unknown outcome
// has already ended the hold. The unlock then counts as successful.

// backgroundReleaseTimeout is how long a release is retried after its request has failed.
const backgroundReleaseTimeout = 30 * time.Second

// maxHoldsPerRequest is the number of holds that fit in one peer RPC, even with the longest keys.
const maxHoldsPerRequest = 16

func errMayBeHeld(cause error) error {
	return errUnknown(cause, "no leader has responded, so the lock may still be held; the release will be retried for %s", backgroundReleaseTimeout)
}

// isUnknown reports whether err leaves it unknown whether the change took effect.
func isUnknown(err error) bool {
	apiErr, ok := errors.AsType[*holdfast.Error](err)
	return ok && apiErr.OutcomeUnknown
}

// release sends an unlock to the leader and retries until it gets a response. An earlier attempt
// may have released some holds even though its response was lost. The tokens of those holds are
// reported in req.Returned.
//
// If the first attempt is already in flight, firstAttempt is a function that waits for its result.
// Otherwise firstAttempt is nil.
func (s *Store) release(ctx context.Context, req holdfast.UnlockRequest, began time.Time, firstAttempt func() ([]string, error)) ([]string, error) {
	req, err := req.Normal()
	if err != nil {
		return nil, err
	}
	// Without this timeout, the call would wait forever for a paused leader.
	ctx, cancel := context.WithTimeoutCause(ctx, 4*s.options.Timeout, errMayBeHeld(nil))
	defer cancel()
	r := request{arrived: began, idempotent: true, holds: latch.ForTokens(req.UID, req.Tokens)}
	r.releases = func() []lateRelease { return []lateRelease{{UnlockRequest: detachedCopy(req)}} }
	return resumeLeaderCall(ctx, s, r, firstAttempt, func(l leader) ([]string, error) { return l.Unlock(ctx, req) })
}

// releaseOnSingleNode is a faster version of Store.release for a single node. It calls
// firstAttempt, and falls back to Store.release only if that attempt must be retried.
func (s *Store) releaseOnSingleNode(ctx context.Context, req holdfast.UnlockRequest, began time.Time, firstAttempt func() ([]string, error)) ([]string, error) {
	keys, err := firstAttempt()
	if err == nil || holdfast.ErrorCode(err) != holdfast.CodeUnavailable && ctx.Err() == nil {
		return keys, err
	}
	return s.release(ctx, req, began, func() ([]string, error) { return keys, err })
}

// detachedCopy returns a copy of req for retrying in the background. The copy shares no memory with
// req, because the caller may reuse Tokens and read Returned once its call has returned.
func detachedCopy(req holdfast.UnlockRequest) holdfast.UnlockRequest {
	req.Tokens, req.Returned = slices.Clone(req.Tokens), nil
	return req
}

// lateRelease is an unlock that is retried in the background.
type lateRelease struct {
	holdfast.UnlockRequest
	// The note field is an optional precondition: the hold is released only if it still has this
	// note. A different note may mean that the hold has a new owner. If the field is set, the
	// request has exactly one token.
	note string
}

// lateReleases converts updates that release holds into one lateRelease each.
func lateReleases(updates []storeapi.Update) []lateRelease {
	late := make([]lateRelease, len(updates))
	for i := range updates {
		u := &updates[i]
		late[i] = lateRelease{holdfast.UnlockRequest{UID: u.UID, Tokens: []holdfast.Token{u.Token}}, u.Note}
	}
	return late
}

// releaseLater retries an unlock whose original request has failed, for up to
// backgroundReleaseTimeout. The turn argument is the unlock's latch. It makes this node's later
// requests for the same holds wait for the unlock.
//
// The latch cannot hold back requests at other nodes, so the owner may renew a hold there in the
// meantime. The leader therefore keeps any hold that was renewed after arrivedAt, the time at which
// the original request reached this node.
func (s *Store) releaseLater(req lateRelease, arrivedAt time.Time, turn *latch.Guard) {
	ctx, cancel := context.WithTimeout(s.ctx, backgroundReleaseTimeout)
	defer cancel()
	for ctx.Err() == nil && !s.route.isClosed() {
		l, changed := s.currentLeader()
		if l != nil && turn.Acquire(ctx, backgroundReleaseTimeout) == nil && s.releaseAtLeader(ctx, req, arrivedAt) {
			return
		}
		select {
		case <-changed:
		case <-time.After(4 * retryInterval):
		case <-ctx.Done():
		}
	}
}

// releaseAtLeader sends req to the leader and reports whether the leader has handled it.
func (s *Store) releaseAtLeader(ctx context.Context, req lateRelease, arrived time.Time) bool {
	return s.sendHoldsToLeader(ctx, req.Tokens, func(some []holdfast.Token) peers.Request {
		part := req.UnlockRequest
		part.Tokens = some
		request := peers.NewReleaseRequest(part, time.Since(arrived))
		request.Note = req.note
		return request
	})
}

// sendHoldsToLeader splits the holds into chunks and sends the leader one request per chunk. It
// calls newRequest to build each request. It returns false if the operation must be retried.
func (s *Store) sendHoldsToLeader(ctx context.Context, holds []holdfast.Token, newRequest func(some []holdfast.Token) peers.Request) bool {
	for some := range slices.Chunk(holds, maxHoldsPerRequest) {
		reply, err := peers.Response{Retry: true}, error(nil)
		if s.leading.Load() {
			reply = s.handlePeerRequest(newRequest(some))
		} else if s.peers != nil {
			reply, err = s.callLeaderInTurn(ctx, func() peers.Request { return newRequest(some) })
		}
		if err != nil || reply.Retry {
			return false
		}
	}
	return true
}

// callLeaderInTurn sends an RPC to the leader once fewer than maxBackgroundCalls are in flight. It
// calls newRequest after that wait, because the age of a release must include the wait.
func (s *Store) callLeaderInTurn(ctx context.Context, newRequest func() peers.Request) (peers.Response, error) {
	select {
	case s.backgroundCalls <- struct{}{}:
		defer func() { <-s.backgroundCalls }()
	case <-ctx.Done():
		return peers.Response{}, ctx.Err()
	}
	leader, _ := s.raft.LeaderWithID()
	if leader == "" || s.leading.Load() {
		return peers.Response{Retry: true}, nil
	}
	return s.peers.Call(ctx, leader, newRequest())
}

// releaseUnlessRenewed runs on the leader and applies a delayed release. The age argument is the
// time since the original request arrived. Holds that their owner has extended or locked again in
// that time are not released.
func (s *Store) releaseUnlessRenewed(ctx context.Context, req lateRelease, age time.Duration) error {
	if !s.leading.Load() {
		return messages.NoLeader()
	}
	unlock := table.Command{Op: table.Unlock, UID: req.UID, Tokens: req.Tokens}
	// While the release is in flight, make extensions of these holds go through the log, so that
	// they cannot overtake it.
	s.pendingReleases.add(&unlock, 1)
	defer s.pendingReleases.add(&unlock, -1)
	req.Tokens = s.engine.NotRenewedSince(req.UID, req.Tokens, time.Now().Add(-age))
	if len(req.Tokens) == 0 {
		return nil
	}
	if req.note != "" {
		_, err := s.local.Transact(ctx, storeapi.Transaction{Changes: []storeapi.Update{{UID: req.UID, Token: req.Tokens[0], Note: req.note, Release: true}}, Keep: true})
		return err
	}
	_, err := s.local.Unlock(ctx, req.UnlockRequest)
	return err
}
