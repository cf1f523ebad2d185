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

// watchLeadership starts and stops the leader's duties as this node gains and loses leadership.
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
			// The data directory is lost, so the waiting lock requests must not be granted. To drop
			// them, stop serving as the leader and take over again. When the directory is lost,
			// takeOver cancels all queued requests almost immediately.
			if s.leading.Load() {
				stop()
				stop = s.takeOver()
			}
		case <-s.ctx.Done():
			return
		}
	}
}

// takeOver starts serving as the leader and returns a function that stops serving.
func (s *Store) takeOver() (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var done sync.WaitGroup
	done.Go(func() {
		defer s.leading.Store(false) // needed if stop runs before the code below sets leading
		// Bring the table up to date before serving. The log contains every change that an earlier
		// leader acknowledged, and a Raft barrier waits until the whole log has been applied. Each
		// term needs its own barrier, because another node may have been the leader since this
		// node's previous term.
		term, began := s.raft.CurrentTerm(), time.Now()
		for {
			err := s.barrier(ctx)
			if err == nil {
				break
			}
			// In hashicorp/raft v1.7.3, a leadership transfer from a previous term may never
			// finish. Raft then rejects every operation.
			if errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(began) > 2*s.options.Timeout {
				s.fail(errors.New("an earlier leadership transfer is stuck, so this node cannot become the leader; restart it"))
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
			grace = 10 * time.Millisecond // drop the waiters quickly, before any is granted a lock
		}
		done.Go(func() { cancelUnclaimed(ctx, replicatedLog{s}, grace) })
		done.Go(func() { s.engine.RunCheckpoints(ctx, replicatedLog{s}, s.options.Checkpoints) })
		s.engine.RunClock(ctx, replicatedLog{s})
	})
	return func() {
		if s.leading.Swap(false) {
			s.options.Logger.Info("no longer the leader", "term", s.raft.CurrentTerm())
		}
		cancel()
		done.Wait()
		s.engine.Redirect()
		s.updateRoute()
	}
}

// failOnLogConflict reports a fatal error after a snapshot from the leader has conflicted with the
// last entries of the log. Those entries were never committed and have been dropped. Raft still
// believes that they exist, however, and would reject all further entries. Only a restart clears
// that state.
func (s *Store) failOnLogConflict(last, snapshot uint64) {
	s.fail(fmt.Errorf("entries %d to %d of the log were never committed; restart this node", snapshot, last))
}

// leaderLogDelay is how long to wait before logging a leader change, so that rapid changes produce
// only one log line. For example, a node with a full disk elects itself several times per second.
const leaderLogDelay = 500 * time.Millisecond

// watchLeader counts leader changes and reroutes requests after each change. It logs a change only
// if the new leader is another node, or if there is no leader. When this node becomes the leader,
// takeOver logs that once the node is ready to serve.
func (s *Store) watchLeader(self raft.ServerID) {
	// Raft drops observations when the channel is full. One slot is enough, because the receiver
	// looks up the current leader instead of using the observation.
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
		var settled <-chan time.Time // nil while no change is waiting to be logged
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

// logLeader returns the ID of the current leader. It also logs the leader if that is neither this
// node nor the leader that was last logged.
func (s *Store) logLeader(self, lastLogged raft.ServerID) raft.ServerID {
	_, leader := s.raft.LeaderWithID()
	switch {
	case leader == lastLogged || leader == self:
	case leader == "":
		s.options.Logger.Warn("no leader is known", "term", s.raft.CurrentTerm())
	default:
		s.options.Logger.Info("another node is the leader", "leader", leader, "term", s.raft.CurrentTerm())
	}
	return leader
}

// transferLeadership hands leadership to another node. It needs its own timeout, because Raft never
// completes the transfer's future if Raft shuts down in the meantime or the disk hangs.
func (s *Store) transferLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.options.Timeout)
	defer cancel()
	next, ok := s.successor(ctx)
	if !ok {
		return errors.New("no other node is responding and has a working disk")
	}
	return awaitFuture(ctx, func() raft.Future { return s.raft.LeadershipTransferToServer(next.ID, next.Address) })
}

// successor chooses the node to transfer leadership to: the reachable voter that has applied the
// most entries. The choice is not left to Raft, because Raft considers only replication progress
// and could pick a node that has since died or lost its disk.
func (s *Store) successor(ctx context.Context) (next raft.Server, ok bool) {
	// Limit the time spent on choosing, so that enough time remains for the transfer itself.
	ctx, cancel := context.WithTimeout(ctx, min(s.options.Node.electionTimeout(), s.options.Timeout/2))
	defer cancel()
	voters := otherVoters(s.members.servers(), s.members.identity.ID)
	var furthest uint64
	for i, r := range s.members.queryStates(ctx, voters) {
		if r != nil && r.DiskProblem == "" && (!ok || r.Applied > furthest) {
			next, furthest, ok = voters[i], r.Applied, true
		}
	}
	return next, ok
}

// awaitFuture calls the start function, and waits until the returned future completes or ctx is
// done.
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

// barrier waits until all entries appended before the call have been applied.
func (s *Store) barrier(ctx context.Context) error {
	return awaitFuture(ctx, func() raft.Future { return s.raft.Barrier(s.options.Timeout) })
}

// When the leader's process exits, the operating system closes the leader's connections and rejects
// new ones. Followers notice that immediately, so they need not wait for the election timeout. The
// timeout is still needed when the leader's machine or network fails.

// campaignIfLeaderExited is called when the connection to the node peerID has closed and cannot be
// reopened. If that node was the leader and stays silent, this node starts an election. Voters
// stagger their attempts in ID order to avoid split votes.
func (s *Store) campaignIfLeaderExited(ctx context.Context, peerID string) {
	if _, leader := s.raft.LeaderWithID(); string(leader) != peerID || !s.members.isVoter() {
		return
	}
	// Wait before starting the election. Even the shortest wait is longer than the heartbeat
	// interval, so a leader that is still alive has time to send a heartbeat.
	stagger := s.options.Node.electionTimeout() / 4
	began, wait := time.Now(), stagger
	for _, other := range otherVoters(s.members.servers(), s.members.identity.ID) {
		if string(other.ID) != peerID && string(other.ID) < s.members.identity.ID {
			wait += stagger
		}
	}
	if !timing.Sleep(ctx, wait) {
		return
	}
	_, leader := s.raft.LeaderWithID()
	hasLeader := leader != "" && string(leader) != peerID
	if hasLeader || s.raft.LastContact().After(began) || s.raft.State() != raft.Follower || !s.members.enableElections() {
		return
	}
	s.options.Logger.Info("the leader has closed its connections and is not responding; starting an election", "leader", peerID)
	s.transport.Campaign()
}
