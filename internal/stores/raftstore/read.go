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
)

// Verify returns when the table has everything that was answered before the call. It does not write to the log: the leader
// confirms that it still leads, and its table has all answered commands, since they are applied before the answer. One round trip
// serves all requests that arrived before it. A single node needs none.
func (l replicatedLog) Verify(ctx context.Context) error {
	if !l.s.leading.Load() {
		return errNoLeader()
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
		return errNoLeader()
	}
}

// answerReads answers reads until the store is closed.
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

// checkLatest returns an error if the table of this node may be outdated.
func (s *Store) checkLatest() error {
	err := s.confirmLeadership()
	if err == nil && s.leading.Load() {
		return nil
	}
	e := errNoLeader()
	e.Cause = err
	return e
}

// A leader that was disconnected or paused does not know whether another node has been elected in the meantime. So before it
// answers a request without writing to the log, it asks the others for their term. If a majority answers a question that was sent
// after the request arrived, and knows no later term, then no later leader had been elected by then, since that takes the votes
// of a majority (Ongaro's thesis on Raft, section 6.4). VerifyLeader of hashicorp/raft is not enough, since it counts answers to
// earlier messages.

// Questions use separate connections. If the others refuse new connections, for example because a certificate has expired, they
// still follow this leader over the existing connections of raft. Then an entry of the log replaces the question: a majority that
// accepts it had elected no later leader when it was sent.

// confirmations are the answers of the other nodes.
type confirmations struct {
	mu      sync.Mutex
	round   uint64 // the number of the last round of questions
	nodes   byMember[*confirmer]
	changed chan struct{} // closed at the next answer

	byEntry bool // the questions of the last round were not answered; only used by the goroutine of confirmLeadership
}

// confirmer is another voter. Each has a goroutine that asks it for its term.
type confirmer struct {
	id   string
	wake chan struct{} // signals a new round; has a buffer of one

	confirmedRound uint64 // the last round in which it confirmed the term
	term           uint64
	failedRound    uint64 // the last round in which the question failed
	err            error  // why the question failed
}

// stateInterval is how often a leader that waits for a majority checks whether raft has stepped down.
const stateInterval = 20 * time.Millisecond

// errNoAnswers means that no majority has confirmed the term.
var errNotConfirmed = errors.New("the other nodes do not answer")

// confirmLeadership returns nil if this node still leads in the term in which it began to serve, and no other node had become the
// leader before the call. In a cluster, only one goroutine may call it at a time; on a single node, any number.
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
		if err := s.awaitTerms(others, round, term); err != errNotConfirmed {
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

// majorityWith returns the size of a majority of these nodes and this one.
func majorityWith(others []*confirmer) int { return (len(others)+1)/2 + 1 }

// awaitTerms waits until a majority has confirmed a term in answer to a round.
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

// leadsIn reports whether this node leads in a term, as far as it knows.
func (s *Store) leadsIn(term uint64) bool {
	return s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term
}

// askForTerms begins a round: it asks all other voters for their term.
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

// count returns the number of nodes that have confirmed a term in answer to a round, and the number that have or still may.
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

// askForTerm asks one node for its term each time it is woken, until ctx ends.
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
		c.mu.Lock()
		round := c.round // before the question is sent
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
