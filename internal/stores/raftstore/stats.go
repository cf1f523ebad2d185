package raftstore

import (
	"time"

	"holdfast/internal/platform/stats"
)

type Stats struct {
	Leader        bool
	Term          uint64
	Committed     uint64            // index of the last entry known to be on a majority of disks
	Applied       uint64            // index of the last applied entry
	Refused       bool              // new connections to other nodes fail, although the existing connections of raft still work
	Voters        int               // the number of voters, including this node if it is one
	Unreachable   []UnreachableNode // voters that do not answer this node
	LeaderChanges uint64            // how often this node noticed a new leader, or the loss of the leader
	Entries       uint64            // the number of entries that this node has written to its disk

	Write    stats.Distribution // the time to write an entry to this node's disk, with the sync
	Commands stats.Distribution // the number of commands in each entry of this leader
}

// Away is a voter that does not answer this node.
type UnreachableNode struct {
	Node  string
	Since time.Time
}

// String returns, for example, "b since 2026-03-01T02:10:04Z".
func (a UnreachableNode) String() string {
	return a.Node + " since " + a.Since.UTC().Format(time.RFC3339)
}

// RaftStats returns figures about the log. Those about locks are in Stats.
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
