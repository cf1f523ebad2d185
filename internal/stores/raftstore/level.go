package raftstore

import (
	"context"
	"fmt"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
)

// The nodes of a cluster are upgraded one by one, and each node applies the same log. So the log must not have a command that a
// member does not know: the leader raises the level of the table only after every member has said that it knows the new level. An
// absent member delays that. Nodes of an earlier version can no longer join after it.

// knownLevel returns the highest level that this node reports to the others.
func (s *Store) knownLevel() table.Level {
	if s.options.reportLevel0 {
		return 0
	}
	return table.KnownLevel
}

// leastLevel returns the level that every member knows, even an absent one: that of the last release before this one, 6b439c89.
func (s *Store) minClusterLevel() table.Level {
	if s.options.allowLevel0Peers {
		return 0
	}
	return table.Level2
}

// refuseOlder ends this node if another one is of a release before the last. They would not understand each other.
func (s *Store) failIfPeerTooOld(node string, r peers.Response) {
	if r.Error == "" && r.Level < s.minClusterLevel() {
		s.fail(fmt.Errorf("node %s runs a version of holdfast from before 6b439c89, and this one cannot run beside it: upgrade it to that version first, "+
			"or stop all nodes, and start all with this version", node))
	}
}

// raiseLevel writes a RaiseLevel command to the log. It refuses while a member does not know the level.
func (s *Store) raiseLevel(ctx context.Context, cmd table.Command) (engine.Result, error) {
	free := s.members.lock() // no node joins in the meantime, and several requests raise the level once
	if free == nil {
		return engine.Result{}, errNoLeader()
	}
	defer free()
	if s.engine.Level() >= cmd.Level {
		return engine.Result{}, nil
	}
	if s.peers != nil && cmd.Level > s.minClusterLevel() {
		members := s.members.servers()
		for i, r := range s.members.queryStates(ctx, members) {
			if r == nil || r.Level < cmd.Level {
				return engine.Result{}, holdfast.Unavailable(nil, "node %s is away, or of an earlier version", members[i].ID)
			}
		}
	}
	r, err := s.propose(ctx, cmd)
	if err == nil {
		s.options.Logger.Info("earlier versions of holdfast cannot read the state from now on", "level", cmd.Level)
	}
	return r, err
}
