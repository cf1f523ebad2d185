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
	"holdfast/internal/wire/messages"
)

// Revoke implements [storeapi.Store]: it takes back a grant whose response did not reach the
// client.
//
// A hold must not be revoked if the client has learned of it from another response. Only the leader
// that issued the grant knows about those responses. After a leader change, Revoke therefore works
// only when it is called on that former leader. On any other node, it leaves the holds to expire.
func (s *Store) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	if s.peers == nil {
		return s.local.Revoke(ctx, uid, tokens)
	}
	if s.local.RevokeAsFormerLeader(uid, tokens) {
		return storeapi.RevokeUnknown, nil
	}
	return callLeader(ctx, s, request{}, func(l leader) (storeapi.RevokeResult, error) { return l.Revoke(ctx, uid, tokens) })
}

// Revoke revokes a grant. It fails if this node is not the leader.
func (l LocalLeader) Revoke(ctx context.Context, uid string, tokens []holdfast.Token) (storeapi.RevokeResult, error) {
	if !l.s.leading.Load() {
		return storeapi.RevokeUnknown, messages.NoLeader()
	}
	return l.Service.Revoke(ctx, uid, tokens)
}

// revokeRequest is the request body for revokePath.
type revokeRequest struct {
	UID    string           `json:"uid"`
	Tokens []holdfast.Token `json:"tokens"`
}

// revokeResponse is the response body for revokePath.
type revokeResponse struct {
	Left string `json:"left"` // a value of revokeResultNames
}

// revokeResultNames maps revocation results to their names on the wire. An unrecognized name is
// read as the unknown result.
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

// A client may disconnect just as the leader steps down. The former leader knows that the client
// never received its grant, but can no longer write the revocation to the log. The new leader can
// write it, but assumes that the client knows about the hold. The former leader therefore asks the
// new leader to revoke the grant.

const (
	stepDownTimeout   = 2 * time.Second // how long to wait for this node to stop leading
	nextLeaderTimeout = time.Minute     // how long to keep trying to reach the next leader
)

// Term returns the most recent term in which this node served as the leader.
func (l replicatedLog) Term() uint64 { return l.s.term.Load() }

// RevokeAtNextLeader asks the next leader to revoke a grant that never reached its client. The term
// argument is the term in which this node made the grant.
//
// The work happens in a background goroutine, which waits for this node to stop leading in that
// term. If the node does stop, the goroutine calls the unconfirmed function and sends the returned
// holds to the next leader. If the node remains the leader, nothing is sent, and the local engine
// retries the revocation itself after the grace period. The goroutine waits beyond that retry, so
// that a step-down at any time is covered.
func (l replicatedLog) RevokeAtNextLeader(term uint64, uid string, unconfirmed func() []holdfast.Token) {
	s := l.s
	if s.peers == nil || s.ctx.Err() != nil {
		return
	}
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, s.options.GracePeriod+stepDownTimeout)
		defer cancel()
		for s.leading.Load() && s.term.Load() == term {
			if !timing.Sleep(ctx, stateInterval) {
				return
			}
		}
		s.revokeAtNextLeader(term, uid, unconfirmed())
	})
}

// revokeUnclaimed cleans up grants that no client has received because this node lost leadership.
// The node appended a log entry as the leader of the given term, stepped down, and only then
// applied the entry. The clients of the entry's grants got either no response or an unknown
// outcome.
//
// As after a server crash, these clients have the grace period to retry at any node. After that,
// revokeUnclaimed asks the next leader to revoke the grants.
//
// A hold must never be revoked once its owner knows about it. The owner can have learned of the
// hold from three sources:
//
//   - This node. Just before stepping down, it may have served a request to extend all of the
//     owner's holds, whose response includes the new hold. The node records such responses and does
//     not revoke the holds in them.
//   - The next leader. It keeps every hold that it has reported in a response, including responses
//     to forwarded requests. An owner that retries only after the revocation gets a new fencing
//     token, or no lock.
//   - A later leader. From the second leader change on, no leader revokes the hold, because it
//     cannot know what its predecessors have reported; see directlyFollowsTerm.
func (s *Store) revokeUnclaimed(term uint64, grants []table.Grant) {
	if len(grants) == 0 || s.ctx.Err() != nil {
		return
	}
	s.running.Go(func() {
		grants, settled := s.engine.Undelivered(grants)
		for began := time.Now(); !settled; grants, settled = s.engine.Undelivered(grants) {
			if time.Since(began) > stepDownTimeout || !timing.Sleep(s.ctx, stateInterval) {
				return // give up: the store is closing, or this node is the leader again
			}
		}
		// Give the clients the grace period to retry before revoking their grants. Start that
		// period only once there is a leader, because no retry can succeed until then.
		for {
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

// revokeAtNextLeader asks the next leader after the given term to revoke an undelivered grant. It
// retries for up to nextLeaderTimeout.
func (s *Store) revokeAtNextLeader(term uint64, uid string, tokens []holdfast.Token) {
	ctx, cancel := context.WithTimeout(s.ctx, nextLeaderTimeout)
	defer cancel()
	newRequest := func(some []holdfast.Token) peers.Request {
		return peers.Request{Op: peers.OpRevoke, Term: term, UID: uid, Tokens: some}
	}
	for !s.sendHoldsToLeader(ctx, tokens, newRequest) && timing.Sleep(ctx, stateInterval) {
	}
}

// revokeInherited handles a former leader's request to revoke an undelivered grant.
func (s *Store) revokeInherited(q peers.Request) peers.Response {
	again := peers.Response{Error: "this node is not the leader", Retry: true}
	if !s.leading.Load() {
		return again
	}
	// Revoke nothing if a third node was the leader after the sender and before this node. The
	// third node may have told the owner about the holds.
	if !s.directlyFollowsTerm(q.Term) {
		return peers.Response{}
	}
	ending := table.Command{Op: table.Unlock, UID: q.UID, Tokens: q.Tokens}
	// While the revocation is in flight, make extensions of these holds go through the log, so that
	// they cannot overtake it.
	s.pendingReleases.add(&ending, 1)
	defer s.pendingReleases.add(&ending, -1)
	if undo := s.engine.InheritedRevocation(q.UID, q.Tokens); undo != nil {
		if _, err := (replicatedLog{s}).Propose(s.ctx, *undo); err != nil {
			return again
		}
	}
	return peers.Response{}
}

// directlyFollowsTerm reports whether this node is the first to serve as the leader since
// formerTerm. The terms need not be consecutive, because a term may pass without a leader.
//
// The log shows which terms had a serving leader, because every leader commits an entry before it
// serves. If the log no longer contains the necessary entries, the result is false.
func (s *Store) directlyFollowsTerm(formerTerm uint64) bool {
	term := s.term.Load()
	if term <= formerTerm+1 {
		return term == formerTerm+1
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
			readable = false // the entry was compacted into a snapshot
		}
		return entry.Term
	}
	n := int(last - first + 1)
	i := sort.Search(n, func(i int) bool { return termAt(i) > formerTerm })
	return 0 < i && i < n && termAt(i) == term && readable
}
