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
)

// A release that has reached this node takes effect, even if the leader dies, the disk of a single node is temporarily full, or
// the client disconnects. It can be repeated, since no later hold has the same version. If the hold has ended after an attempt
// without an answer, it counts as released.

// releaseLonger is how long a node repeats a release in the background after the request has failed.
const backgroundReleaseTimeout = 30 * time.Second

// maxHoldsAsked is the number of holds that fit into one question to the leader, whatever the length of their keys.
const maxHoldsPerRequest = 16

func errMayBeHeld(cause error) error {
	return errUnknown(cause, "there is no answer from a leader, so the lock may still be held; the release goes on for %s", backgroundReleaseTimeout)
}

// isUnknown reports whether a change may have happened in spite of an error.
func isUnknown(err error) bool {
	apiErr, ok := errors.AsType[*holdfast.Error](err)
	return ok && apiErr.OutcomeUnknown
}

// release sends an unlock to the leader, and repeats it until it gets an answer. If an attempt without an answer has released
// holds, release adds them to req.Returned. If the unlock was already sent, sent returns its answer; otherwise sent is nil.
func (s *Store) release(ctx context.Context, req holdfast.UnlockRequest, began time.Time, sent func() ([]string, error)) ([]string, error) {
	req, err := req.Normal()
	if err != nil {
		return nil, err
	}
	// Without a timeout, the store would ask a suspended leader forever.
	ctx, cancel := context.WithTimeoutCause(ctx, 4*s.options.Timeout, errMayBeHeld(nil))
	defer cancel()
	r := request{arrived: began, idempotent: true, holds: latch.ForTokens(req.UID, req.Tokens)}
	r.releases = func() []lateRelease { return []lateRelease{{UnlockRequest: detachedCopy(req)}} }
	return resumeLeaderCall(ctx, s, r, sent, func(l leader) ([]string, error) { return l.Unlock(ctx, req) })
}

// releaseAlone is release for a single node. Usually the first attempt succeeds, and needs nothing else.
func (s *Store) releaseOnSingleNode(ctx context.Context, req holdfast.UnlockRequest, began time.Time, first func() ([]string, error)) ([]string, error) {
	keys, err := first()
	if err == nil || holdfast.ErrorCode(err) != holdfast.CodeUnavailable && ctx.Err() == nil {
		return keys, err
	}
	return s.release(ctx, req, began, func() ([]string, error) { return keys, err })
}

// ownCopy returns a copy of an unlock for use after the call has returned: the caller may change its request, and reads Returned.
func detachedCopy(req holdfast.UnlockRequest) holdfast.UnlockRequest {
	req.Tokens, req.Returned = slices.Clone(req.Tokens), nil
	return req
}

// lateRelease is an unlock that continues in the background.
type lateRelease struct {
	holdfast.UnlockRequest
	note string // that its only hold must still have: with another one, the hold may have a new owner. Empty if the caller has read none
}

// lateReleases returns the unlocks of updates that only release holds.
func lateReleases(updates []storeapi.Update) []lateRelease {
	late := make([]lateRelease, len(updates))
	for i := range updates {
		u := &updates[i]
		late[i] = lateRelease{holdfast.UnlockRequest{UID: u.UID, Tokens: []holdfast.Token{u.Token}}, u.Note}
	}
	return late
}

// releaseLater repeats a release in the background for releaseLonger. Later requests at this node about the same holds wait for
// the end of its turn. It does not release holds that their owner has extended through another node since `arrived`.
func (s *Store) releaseLater(req lateRelease, arrived time.Time, turn *latch.Guard) {
	ctx, cancel := context.WithTimeout(s.ctx, backgroundReleaseTimeout)
	defer cancel()
	for ctx.Err() == nil && !s.route.isClosed() {
		l, changed := s.currentLeader()
		if l != nil && turn.Acquire(ctx, backgroundReleaseTimeout) == nil && s.releaseAtLeader(ctx, req, arrived) {
			return
		}
		select {
		case <-changed:
		case <-time.After(4 * retryInterval):
		case <-ctx.Done():
		}
	}
}

// releaseAtLeader asks the leader for a late release, and reports whether the leader has answered.
func (s *Store) releaseAtLeader(ctx context.Context, req lateRelease, arrived time.Time) bool {
	return s.sendHoldsToLeader(ctx, req.Tokens, func(some []holdfast.Token) peers.Request {
		part := req.UnlockRequest
		part.Tokens = some
		request := peers.NewReleaseRequest(part, time.Since(arrived))
		request.Note = req.note
		return request
	})
}

// askAboutHolds asks the leader a question about each few of these holds, and reports whether it has answered.
func (s *Store) sendHoldsToLeader(ctx context.Context, holds []holdfast.Token, newRequest func(some []holdfast.Token) peers.Request) bool {
	for some := range slices.Chunk(holds, maxHoldsPerRequest) {
		reply, err := peers.Response{Retry: true}, error(nil)
		if s.leading.Load() {
			reply = s.handlePeerRequest(newRequest(some))
		} else if leader, _ := s.raft.LeaderWithID(); leader != "" && s.peers != nil {
			reply, err = s.peers.Call(ctx, leader, newRequest(some))
		}
		if err != nil || reply.Retry {
			return false
		}
	}
	return true
}

// releaseUnlessRenewed releases holds that their owner has neither extended nor locked again in the time `ago`, since the release
// arrived.
func (s *Store) releaseUnlessRenewed(ctx context.Context, req lateRelease, ago time.Duration) error {
	if !s.leading.Load() {
		return errNoLeader()
	}
	unlock := table.Command{Op: table.Unlock, UID: req.UID, Tokens: req.Tokens}
	s.pendingReleases.add(&unlock, 1) // from now on, extensions come after the release in the log
	defer s.pendingReleases.add(&unlock, -1)
	req.Tokens = s.engine.NotRenewedSince(req.UID, req.Tokens, time.Now().Add(-ago))
	if len(req.Tokens) == 0 {
		return nil
	}
	if req.note != "" {
		_, err := s.Service.Transact(ctx, storeapi.Transaction{Changes: []storeapi.Update{{UID: req.UID, Token: req.Tokens[0], Note: req.note, Release: true}}, Keep: true})
		return err
	}
	_, err := s.Service.Unlock(ctx, req.UnlockRequest)
	return err
}
