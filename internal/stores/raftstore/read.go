package raftstore

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/engine"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/wire/messages"
)

// Verify waits until the table is known to contain every change that was acknowledged before the
// call. A read that follows Verify is therefore linearizable.
//
// The leader applies each command before acknowledging it, so Verify only has to confirm that this
// node is still the leader. That takes one round trip to the other voters, which all waiting calls
// share. A single node needs no round trip.
func (l replicatedLog) Verify(ctx context.Context) error {
	if !l.s.leading.Load() {
		return messages.NoLeader()
	}
	if l.s.peers == nil {
		return l.s.checkLatest()
	}
	result := make(chan error, 1)
	timeout := time.After(l.s.options.Timeout)
	select {
	case l.s.reads <- result:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-l.s.ctx.Done():
		return engine.ErrStopping()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-l.s.ctx.Done():
		return engine.ErrStopping()
	case <-timeout:
		return messages.NoLeader()
	}
}

// confirmReads serves calls of Verify in batches until the store is closed.
func (s *Store) confirmReads() {
	var waiting []chan<- error
	for {
		select {
		case first := <-s.reads:
			waiting = append(waiting[:0], first)
		case <-s.ctx.Done():
			return
		}
		for range len(s.reads) {
			waiting = append(waiting, <-s.reads)
		}
		err := s.checkLatest()
		for _, result := range waiting {
			result <- err
		}
	}
}

// checkLatest returns an error if this node's table may be stale.
func (s *Store) checkLatest() error {
	err := s.confirmLeadership()
	if err == nil && s.leading.Load() {
		return nil
	}
	e := messages.NoLeader()
	e.Cause = err
	return e
}

// A leader that was partitioned or paused may have been replaced without knowing it. It must rule
// that out before it responds to a request without writing to the log. After the request has
// arrived, the leader therefore asks the other voters for their current term.
//
// If a majority responds and none reports a later term, no newer leader existed when the request
// arrived. A newer leader would have needed votes from a majority, so at least one of the
// responding nodes would know its term (Ongaro's dissertation, section 6.4).
//
// VerifyLeader in hashicorp/raft cannot be used for this check. It also counts responses to
// messages that were sent before the request arrived.

// The requests for the voters' terms do not use Raft's connections, so they can fail while Raft
// still works. That happens when the peers refuse new connections, for example because a
// certificate has expired. The leader then commits a barrier entry over Raft's existing connections
// instead, which also proves that it is still the leader.

// confirmations tracks the other voters' responses to rounds of term requests.
type confirmations struct {
	mu      sync.Mutex
	round   uint64 // number of the latest round
	nodes   byMember[*confirmer]
	changed chan struct{} // closed when the next response or failure is recorded

	// byEntry selects the fallback for confirming leadership. It is set if too few voters responded
	// to the last round of term requests. While it is set, confirmLeadership commits a barrier
	// entry to the log instead of waiting for the voters' responses. Only confirmLeadership uses
	// the field.
	byEntry bool
}

// confirmer records how one other voter has responded to the leader's requests for its term. A
// pollTerm goroutine keeps it up to date.
type confirmer struct {
	id   string
	wake chan struct{} // signals a new round; buffered

	confirmedRound uint64 // last round in which the voter reported its term
	term           uint64
	failedRound    uint64 // last round in which the request failed
	err            error  // why the request in failedRound failed; nil if the voter rejected it
}

// stateInterval is the polling interval for changes of Raft's state, such as stepping down.
const stateInterval = 20 * time.Millisecond

// errNotConfirmed means that no quorum confirmed the term in time.
var errNotConfirmed = errors.New("the other nodes are not responding")

// confirmLeadership returns nil if this node is still the leader of the term in which it started
// serving. A nil result proves that no other node was elected before the call.
//
// In a cluster, calls must not overlap. On a single node, it is safe for concurrent use.
func (s *Store) confirmLeadership() error {
	term := s.term.Load()
	if !s.leadsIn(term) {
		return raft.ErrNotLeader
	}
	if s.peers == nil {
		return nil
	}
	others, round := s.startTermRound()
	if !s.confirmations.byEntry {
		err := s.awaitTerms(others, round, term)
		if err == nil {
			s.recordDialFailures(false, others) // this node may have seen failures as a follower
		}
		if err != errNotConfirmed {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.options.Timeout)
	defer cancel()
	if err := s.barrier(ctx); err != nil {
		return err
	}
	if !s.leadsIn(term) {
		return raft.ErrNotLeader
	}
	confirmed, _, _ := s.confirmations.count(others, round, term)
	s.confirmations.byEntry = confirmed+1 < majorityWith(others)
	s.recordDialFailures(s.confirmations.byEntry, others)
	return nil
}

// majorityWith returns the quorum size of a cluster that consists of this node and the given other
// voters.
func majorityWith(others []*confirmer) int { return (len(others)+1)/2 + 1 }

// awaitTerms waits until a quorum has confirmed that the given term is current. Only responses in
// the given round or a later round count.
func (s *Store) awaitTerms(others []*confirmer, round, term uint64) error {
	end := time.Now().Add(s.options.Node.electionTimeout() / 2)
	ticker := time.NewTicker(stateInterval)
	defer ticker.Stop()
	for {
		confirmed, possible, changed := s.confirmations.count(others, round, term)
		switch {
		case confirmed+1 >= majorityWith(others):
			return nil
		case !s.leadsIn(term):
			return raft.ErrNotLeader
		case possible+1 < majorityWith(others) || time.Now().After(end):
			return errNotConfirmed
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-s.ctx.Done():
			return raft.ErrRaftShutdown
		}
	}
}

// leadsIn reports whether this node believes that it is the leader of the given term.
func (s *Store) leadsIn(term uint64) bool {
	return s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term
}

// startTermRound starts a new round, in which every other voter is asked for its term.
func (s *Store) startTermRound() (others []*confirmer, round uint64) {
	c := &s.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	c.round++
	others = c.nodes.update(s.ctx, otherVoters(s.members.servers(), s.members.identity.ID), func(ctx context.Context, member raft.Server) *confirmer {
		other := &confirmer{id: string(member.ID), wake: make(chan struct{}, 1)}
		s.running.Go(func() { s.pollTerm(ctx, other, member.Address) })
		return other
	})
	for _, other := range others {
		select {
		case other.wake <- struct{}{}:
		default:
		}
	}
	return others, c.round
}

func otherVoters(members []raft.Server, self string) []raft.Server {
	return slices.DeleteFunc(slices.Clone(members), func(s raft.Server) bool { return s.Suffrage != raft.Voter || string(s.ID) == self })
}

// count tallies how many of the other voters confirm that the given term is still current. Its
// three results are:
//
//   - the number of voters that have reported this term, in the given round or a later round;
//   - that number plus the number of voters whose response is still outstanding;
//   - a channel that is closed when these numbers may have changed.
func (c *confirmations) count(others []*confirmer, round, term uint64) (confirmed, possible int, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, other := range others {
		switch {
		case other.confirmedRound >= round && other.term == term:
			confirmed++
			possible++
		case other.confirmedRound < round && other.failedRound < round:
			possible++
		}
	}
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return confirmed, possible, c.changed
}

// pollTerm asks one voter for its term each time the voter's wake channel is signaled. It runs
// until ctx is done.
func (s *Store) pollTerm(ctx context.Context, other *confirmer, node raft.ServerAddress) {
	c := &s.confirmations
	var conn *peers.RPCConn
	defer func() { conn.Close() }()
	for {
		select {
		case <-other.wake:
		case <-ctx.Done():
			return
		}
		// Read the round before sending the request. A response must not count for a round that
		// started after the request was sent.
		c.mu.Lock()
		round := c.round
		c.mu.Unlock()
		next, r, err := s.peers.CallOver(ctx, conn, node, peers.Request{Op: peers.OpTerm})
		conn = next
		c.mu.Lock()
		if err == nil && r.Error == "" {
			other.confirmedRound, other.term = round, r.Term
		} else {
			other.failedRound, other.err = round, err
		}
		if c.changed != nil {
			close(c.changed)
			c.changed = nil
		}
		c.mu.Unlock()
	}
}
