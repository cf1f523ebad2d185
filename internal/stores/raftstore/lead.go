package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/platform/timing"
)

// watchLeadership starts and stops serving as the leader when this node gains or loses the leadership.
func (s *Store) watchLeadership() {
	notLeading := func() {}
	stop := notLeading
	defer func() { stop() }()
	dataDirLost := s.dataDirLostCh
	for {
		select {
		case leader := <-s.raft.LeaderCh():
			stop()
			stop = notLeading
			if leader {
				stop = s.takeOver()
			}
		case <-dataDirLost:
			dataDirLost = nil
			if s.leading.Load() { // requests that wait must not be granted
				stop()
				stop = s.takeOver()
			}
		case <-s.ctx.Done():
			return
		}
	}
}

// takeOver begins to serve as the leader. It returns a function that stops serving.
func (s *Store) takeOver() (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var done sync.WaitGroup
	done.Go(func() {
		defer s.leading.Store(false) // also if takeOver is interrupted
		// Everything that an earlier leader has answered is in the log, and in the table once this barrier is applied. That is
		// only true for this term: before a later term of this node, another node may have led.
		term, began := s.raft.CurrentTerm(), time.Now()
		for {
			err := s.barrier(ctx)
			if err == nil {
				break
			}
			// In hashicorp/raft v1.7.3 a leadership transfer that was in progress when this node led before may never end, and
			// raft then refuses everything.
			if errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(began) > 2*s.options.Timeout {
				s.fail(errors.New("an earlier transfer of the leadership does not end, so this node cannot lead; start it again"))
				return
			}
			if !timing.Sleep(ctx, 10*time.Millisecond) {
				return
			}
		}
		s.engine.StartClock()
		cancelUnclaimed := s.engine.ReservePositions()
		s.term.Store(term)
		s.leading.Store(true)
		s.options.Logger.Info("leading", "term", term)
		s.updateRoute()
		grace := s.options.GracePeriod
		if s.dataDirLost.Load() {
			grace = 10 * time.Millisecond // a request in the queue must not get a key that is released
		}
		done.Go(func() { cancelUnclaimed(ctx, replicatedLog{s}, grace) })
		s.engine.RunClock(ctx, replicatedLog{s})
	})
	return func() {
		if s.leading.Swap(false) {
			s.options.Logger.Info("not leading any more", "term", s.raft.CurrentTerm())
		}
		cancel()
		done.Wait()
		s.engine.Redirect()
		s.updateRoute()
	}
}

// conflict ends this node after the leader has sent a snapshot that conflicts with the end of the log. That end was never
// committed, and has been dropped. But raft would continue as if the entries were still there, and refuse all entries of the
// leader.
func (s *Store) failOnLogConflict(last, snapshot uint64) {
	s.fail(fmt.Errorf("entries %d to %d of the log were never committed; start this node again", snapshot, last))
}

// leaderLogDelay is the time from a change of the leader to its log line. A node with a full
// disk elects itself several times a second.
const leaderLogDelay = 500 * time.Millisecond

// watchLeader counts changes of the leader, and redirects requests to the new leader. It only logs other nodes as leaders: this
// node logs its own leadership when it can serve.
func (s *Store) watchLeader(self raft.ServerID) {
	// Raft drops observations if the channel is full. One is enough for any number of changes, since the receiver reads the
	// current leader.
	changed := make(chan raft.Observation, 1)
	s.raft.RegisterObserver(raft.NewObserver(changed, false, func(o *raft.Observation) bool {
		_, isLeader := o.Data.(raft.LeaderObservation)
		if isLeader {
			s.leaderChanges.Add(1)
		}
		return isLeader
	}))
	s.running.Go(func() {
		logged := self
		var settled <-chan time.Time // nil while nothing has changed
		for {
			select {
			case <-changed:
				s.updateRoute()
				if settled == nil {
					settled = time.After(leaderLogDelay)
				}
			case <-settled:
				settled = nil
				logged = s.logLeader(self, logged)
			case <-s.ctx.Done():
				return
			}
		}
	})
}

// logLeader logs the leader unless it was logged last, and returns it.
func (s *Store) logLeader(self, logged raft.ServerID) raft.ServerID {
	_, leader := s.raft.LeaderWithID()
	switch {
	case leader == logged || leader == self:
	case leader == "":
		s.options.Logger.Warn("no leader is known", "term", s.raft.CurrentTerm())
	default:
		s.options.Logger.Info("another node leads", "leader", leader, "term", s.raft.CurrentTerm())
	}
	return leader
}

// transferLeadership lets another node lead. It needs a timeout: raft never answers if it is shut down during the transfer, or if
// its disk hangs.
func (s *Store) transferLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.options.Timeout)
	defer cancel()
	next, ok := s.successor(ctx)
	if !ok {
		return errors.New("no other node answers")
	}
	return awaitFuture(ctx, func() raft.Future { return s.raft.LeadershipTransferToServer(next.ID, next.Address) })
}

// successor returns the voter that has applied the most entries, among those that answer. Raft would choose by the entries that
// it has sent, and might choose a node that has died since.
func (s *Store) successor(ctx context.Context) (next raft.Server, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, min(s.options.Node.electionTimeout(), s.options.Timeout/2)) // the rest of the time is for raft
	defer cancel()
	voters := otherVoters(s.members.servers(), s.members.identity.ID)
	var furthest uint64
	for i, r := range s.members.queryStates(ctx, voters) {
		if r != nil && (!ok || r.Applied > furthest) {
			next, furthest, ok = voters[i], r.Applied, true
		}
	}
	return next, ok
}

// wait waits for the answer of raft, or until ctx ends.
func awaitFuture[F raft.Future](ctx context.Context, start func() F) error {
	done := make(chan error, 1)
	go func() { done <- start().Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// barrier returns when all entries written before the call are applied.
func (s *Store) barrier(ctx context.Context) error {
	return awaitFuture(ctx, func() raft.Future { return s.raft.Barrier(s.options.Timeout) })
}

// When a process ends, the system of its machine closes its connections and refuses new ones. So the other nodes notice the end
// of the leader at once, and need not wait for the election timeout. The election timeout still applies if the machine or the
// network of the leader fails.

// succeed must be called when the connection to another node has ended, and cannot be opened again. If that node was the leader,
// and is silent, this node stands for election. The voters do so one after the other, in the order of their IDs, to avoid split
// votes.
func (s *Store) campaignIfLeaderExited(ctx context.Context, ended string) {
	if _, leader := s.raft.LeaderWithID(); string(leader) != ended || !s.members.isVoter() {
		return
	}
	// Longer than the interval between two messages of a leader: this node hears a leader that still runs.
	stagger := s.options.Node.electionTimeout() / 4
	began, wait := time.Now(), stagger
	for _, other := range otherVoters(s.members.servers(), s.members.identity.ID) {
		if string(other.ID) != ended && string(other.ID) < s.members.identity.ID {
			wait += stagger
		}
	}
	if !timing.Sleep(ctx, wait) {
		return
	}
	_, leader := s.raft.LeaderWithID()
	hasLeader := leader != "" && string(leader) != ended
	if hasLeader || s.raft.LastContact().After(began) || s.raft.State() != raft.Follower || !s.members.enableElections() {
		return
	}
	s.options.Logger.Info("the leader has closed its connections, and is silent; standing for election", "leader", ended)
	s.transport.Campaign()
}
