package raftstore

import (
	"context"
	"sort"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
	"holdfast/internal/stores/raftstore/peers"
)

// Revoke implements [storeapi.Store]. Only the leader that has answered a grant knows whether a later answer has confirmed it.
// After a change of leader, the holds stay until they expire, unless this node is the former leader that has answered the grant.
func (s *Store) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	if s.peers == nil {
		return s.Service.Revoke(ctx, uid, tokens)
	}
	if s.RevokeAsFormerLeader(uid, tokens) {
		return storeapi.RevokeUnknown, nil
	}
	return callLeader(ctx, s, request{}, func(l leader) (storeapi.RevokeResult, error) { return l.Revoke(ctx, uid, tokens) })
}

// Revoke revokes a grant, if this node leads.
func (l LocalLeader) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	if !l.s.leading.Load() {
		return storeapi.RevokeUnknown, errNoLeader()
	}
	return l.Service.Revoke(ctx, uid, tokens)
}

// revocation is the body of a request to revoke a grant.
type revokeRequest struct {
	UID    string           `json:"uid"`
	Tokens []holdfast.Token `json:"tokens"`
}

type revokeResponse struct {
	Left string `json:"left"` // one of leftNames
}

// leftNames has the JSON names of storeapi.Left. Any other name counts as unknown.
var revokeResultNames = map[storeapi.RevokeResult]string{
	storeapi.RevokeUnknown: "unknown",
	storeapi.StillHeld:     "others",
	storeapi.Revoked:       "nothing",
}

func (r remoteLeader) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	var done revokeResponse
	err := r.postJSON(ctx, revokePath, revokeRequest{uid, tokens}, &done)
	for left, name := range revokeResultNames {
		if name == done.Left {
			return left, err
		}
	}
	return storeapi.RevokeUnknown, err
}

// A client may disconnect just when the leader steps down. The old leader knows that the grant was not delivered, but can no
// longer write the revocation. The new leader would assume that the owner knows of the hold.

const (
	stepDownTimeout   = 2 * time.Second // how long this node may continue to lead after a failed revocation
	nextLeaderTimeout = 5 * time.Second // how long this node tries to reach the next leader
)

// Term returns the last term in which this node led.
func (l replicatedLog) Term() uint64 { return l.s.term.Load() }

// RevokeAtNextLeader revokes the holds of an undelivered grant at the next leader, if this node has stopped leading since term,
// or is about to. Otherwise its engine repeats the revocation.
func (l replicatedLog) RevokeAtNextLeader(term uint64, uid string, unconfirmed func() []holdfast.Token) {
	s := l.s
	if s.peers == nil || s.ctx.Err() != nil {
		return
	}
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, stepDownTimeout)
		defer cancel()
		for s.leading.Load() && s.term.Load() == term {
			if !timing.Sleep(ctx, stateInterval) {
				return
			}
		}
		s.revokeAtNextLeader(term, uid, unconfirmed())
	})
}

// revokeUnclaimed revokes grants of an entry that this node appended as the leader of a term, but applied only after it had
// stopped leading. Their clients got no answer, or the answer that the outcome is unknown. They have the grace period to ask
// again, at any node, as after the end of their server. A hold is never revoked once its owner knows of it, in any order of
// events:
//
//   - This node has delivered none of the holds while it led. The only exception is an extension of all holds of an owner at
//     the last moment, which the lease clock knows.
//   - The next leader counts the answers that deliver such a hold, also through a follower, and then keeps the hold. An
//     answer after the revocation has another version, or none.
//   - Later leaders do not revoke the hold, since an earlier one may have delivered it; see succeeds.
func (s *Store) revokeUnclaimed(term uint64, grants []table.Grant) {
	if len(grants) == 0 || s.ctx.Err() != nil {
		return
	}
	s.running.Go(func() {
		grants, settled := s.engine.Undelivered(grants)
		for began := time.Now(); !settled; grants, settled = s.engine.Undelivered(grants) {
			if time.Since(began) > stepDownTimeout || !timing.Sleep(s.ctx, stateInterval) {
				return // this node leads again
			}
		}
		for { // the grace period begins when clients can reach a leader
			if leader, _ := s.raft.LeaderWithID(); leader != "" {
				break
			}
			if !timing.Sleep(s.ctx, stateInterval) {
				return
			}
		}
		if !timing.Sleep(s.ctx, s.options.GracePeriod) {
			return
		}
		for _, grant := range grants {
			s.revokeAtNextLeader(term, grant.UID, grant.Tokens)
		}
	})
}

// revokeAtNextLeader asks the leader after term to revoke an undelivered grant.
func (s *Store) revokeAtNextLeader(term uint64, uid string, tokens []holdfast.Token) {
	ctx, cancel := context.WithTimeout(s.ctx, nextLeaderTimeout)
	defer cancel()
	newRequest := func(some []holdfast.Token) peers.Request {
		return peers.Request{Op: peers.OpRevoke, Term: term, UID: uid, Tokens: some}
	}
	for !s.sendHoldsToLeader(ctx, tokens, newRequest) && timing.Sleep(ctx, stateInterval) {
	}
}

// revokeInherited revokes a grant for an earlier leader.
func (s *Store) revokeInherited(q peers.Request) peers.Response {
	again := peers.Response{Error: "this node does not lead", Retry: true}
	if !s.leading.Load() {
		return again
	}
	if !s.directlyFollowsTerm(q.Term) {
		return peers.Response{} // a leader in between may have confirmed the holds to their owner
	}
	ending := table.Command{Op: table.Unlock, UID: q.UID, Tokens: q.Tokens}
	s.pendingReleases.add(&ending, 1) // from now on, extensions go through the log
	defer s.pendingReleases.add(&ending, -1)
	if undo := s.engine.InheritedRevocation(q.UID, q.Tokens); undo != nil {
		if _, err := (replicatedLog{s}).Propose(s.ctx, *undo); err != nil {
			return again
		}
	}
	return peers.Response{}
}

// succeeds reports whether no other node has served as the leader since the earlier term. A leader commits an entry before it
// serves, so this log has an entry of each term with a serving leader. When in doubt, succeeds returns false.
func (s *Store) directlyFollowsTerm(earlier uint64) bool {
	term := s.term.Load()
	if term <= earlier+1 {
		return term == earlier+1
	}
	first, err := s.disk.Log.FirstIndex()
	last, lastErr := s.disk.Log.LastIndex()
	if err != nil || lastErr != nil || last < first {
		return false
	}
	readable := true
	termAt := func(i int) uint64 {
		var entry raft.Log
		if err := s.disk.Log.GetLog(first+uint64(i), &entry); err != nil {
			readable = false // a snapshot has replaced the entry
		}
		return entry.Term
	}
	n := int(last - first + 1)
	i := sort.Search(n, func(i int) bool { return termAt(i) > earlier })
	return 0 < i && i < n && termAt(i) == term && readable
}
