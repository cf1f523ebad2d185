package raftstore

import (
	"time"

	"holdfast/internal/platform/stats"
)

// Stats describes the Raft state of a node at one moment.
type Stats struct {
	Leader    bool
	Term      uint64
	Committed uint64 // index of the last entry known to be committed
	Applied   uint64 // index of the last applied entry
	// Refused is true if new connections to other nodes fail, although Raft's existing connections
	// still work.
	Refused       bool
	Voters        int               // number of voters, including this node if it is one
	Unreachable   []UnreachableNode // voters that do not respond to this node
	LeaderChanges uint64            // number of times this node saw a leader elected or lost
	Entries       uint64            // number of entries that this node has written to disk

	Write    stats.Distribution // latency of log writes on this node, including the sync
	Commands stats.Distribution // number of commands per entry proposed by this node
}

// UnreachableNode is a voter that does not respond to this node.
type UnreachableNode struct {
	Node  string
	Since time.Time
}

// String returns, for example, "b since 2026-03-01T02:10:04Z".
func (a UnreachableNode) String() string {
	return a.Node + " since " + a.Since.UTC().Format(time.RFC3339)
}

// RaftStats returns replication metrics. [Store.Stats] returns the lock metrics.
func (s *Store) RaftStats() Stats {
	away, voters := s.members.health.unreachable()
	return Stats{
		Leader:        s.leading.Load(),
		Term:          s.raft.CurrentTerm(),
		Committed:     s.raft.CommitIndex(),
		Applied:       s.raft.AppliedIndex(),
		Refused:       s.dialFailure.reason.Load() != nil,
		Voters:        voters,
		Unreachable:   away,
		LeaderChanges: s.leaderChanges.Load(),
		Entries:       s.disk.Log.Entries.Load(),
		Write:         s.disk.Log.WriteTime.Read(),
		Commands:      s.entrySizes.Read(),
	}
}
