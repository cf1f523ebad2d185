package raftstore

import (
	"context"
	"fmt"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/wire/messages"
)

// Nodes are upgraded one at a time, and all of them apply the same log. The log must therefore
// never contain a command that some member does not understand.
//
// The table's feature level (table.Level) determines which commands are allowed. The leader raises
// the level only after every member has reported that it supports the new level, so an unreachable
// member delays the change. Once the level has been raised, older releases can no longer join.

// knownLevel returns the highest feature level (see [table.Level]) that this node supports. The
// node reports this level to its peers.
func (s *Store) knownLevel() table.Level {
	if s.options.reportLevel0 {
		return 0
	}
	return table.KnownLevel
}

// minClusterLevel returns the feature level that every member can be assumed to support, even if it
// is unreachable. Only some builds before 1.0 lack this level, and a node stops if a member runs
// one of them; see failIfPeerTooOld.
func (s *Store) minClusterLevel() table.Level {
	if s.options.allowLevel0Peers {
		return 0
	}
	return table.Level2
}

// failIfPeerTooOld reports a fatal error through Store.Failed if another node runs a release that
// is too old to work with this one. r is that node's response, and the node is too old if r.Level
// is below minClusterLevel.
func (s *Store) failIfPeerTooOld(node string, r peers.Response) {
	if r.Error == "" && r.Level < s.minClusterLevel() {
		s.fail(fmt.Errorf("node %s runs an early build of holdfast from before version 1.0, which cannot share a cluster with this version: "+
			"stop all nodes, and start them all with this version", node))
	}
}

// raiseLevel proposes a RaiseLevel command. It fails unless every member supports the new level.
func (s *Store) raiseLevel(ctx context.Context, cmd table.Command) (engine.Result, error) {
	lastCheck := s.members.failedLevelCheck.Load()
	// Holding the membership mutex keeps new nodes from joining in the meantime. It also makes
	// concurrent calls of raiseLevel run one at a time.
	free := s.members.lock()
	if free == nil {
		return engine.Result{}, messages.NoLeader()
	}
	defer free()
	if s.engine.Level() >= cmd.Level {
		return engine.Result{}, nil
	}
	if s.peers != nil && cmd.Level > s.minClusterLevel() {
		// A check takes a second if a member does not respond. The calls that have waited for a check
		// share its failure. Otherwise they would delay each other, and the removal of that member.
		failed := s.members.failedLevelCheck.Load()
		if failed == lastCheck || failed.level != cmd.Level {
			failed = s.checkMembers(ctx, cmd.Level)
			if failed != nil && ctx.Err() == nil {
				s.members.failedLevelCheck.Store(failed)
			}
		}
		if failed != nil {
			return engine.Result{}, failed.err()
		}
	}
	r, err := s.propose(ctx, cmd)
	if err == nil {
		s.options.Logger.Info("earlier versions of holdfast cannot read the state from now on", "table_level", cmd.Level, "oldest_release", cmd.Level.OldestRelease())
	}
	return r, err
}

// levelObstacle is the reason why a feature level cannot be raised.
type levelObstacle struct {
	level  table.Level
	reason string // names the member
}

// checkMembers asks every member whether it supports a level. It returns nil if all of them do.
func (s *Store) checkMembers(ctx context.Context, level table.Level) *levelObstacle {
	members := s.members.servers()
	for i, r := range s.members.queryStates(ctx, members) {
		switch {
		case r == nil:
			return &levelObstacle{level, fmt.Sprintf("node %s is unreachable", members[i].ID)}
		case r.Level < level:
			return &levelObstacle{level, fmt.Sprintf("node %s runs an earlier version", members[i].ID)}
		}
	}
	return nil
}

// err returns the error for the request that needs the level.
func (o *levelObstacle) err() error {
	if o.level == table.Level5 {
		return messages.WeightsUnavailable("every node to be reachable and", o.reason)
	}
	return holdfast.Unavailable(nil, "%s", o.reason)
}
