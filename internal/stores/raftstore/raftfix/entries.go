package raftfix

import "github.com/hashicorp/raft"

// withoutCompacted removes the entries from a message that are already in a snapshot of this node.
//
// When answers of a follower are lost, the leader sends entries again. The follower may already have put them into a snapshot,
// and dropped them from its log. hashicorp/raft v1.7.3 then answers that it does not know the entry before them. So the leader
// sends older and older entries, down to the first, which it repeats forever.
//
// Entries in a snapshot are committed, so every leader that raft still accepts has the same entries, and there is nothing to
// compare.
//
// Raft may drop entries from the log concurrently. Then it may refuse the message, and the leader sends it again.
func (t *Transport) withoutCompacted(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	first, err := t.options.Log.FirstIndex()
	if err != nil || first > 0 && req.PrevLogEntry >= first {
		return capCommitIndex(req) // raft can compare the entry before them
	}
	newest, err := t.newestApplied()
	if err != nil || newest == nil || req.PrevLogEntry > newest.Index {
		return capCommitIndex(req)
	}
	rest, known := *req, newest.Index
	for len(rest.Entries) > 0 && rest.Entries[0].Index <= known {
		rest.Entries = rest.Entries[1:]
	}
	if n := len(rest.Entries); n > 0 {
		known = rest.Entries[n-1].Index
	}
	// As in capCommitIndex: the snapshot is committed, and raft compares the entries.
	rest.LeaderCommitIndex = min(req.LeaderCommitIndex, known)
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // nothing to compare
	return &rest
}

// capCommitIndex limits the commit index of a message to the last entry that the follower then shares with the leader.
//
// A follower may commit only entries that it is known to share with the leader: up to the last one in the message or, if there is
// none, the one before ("index of last new entry" in the Raft paper, figure 2). hashicorp/raft v1.7.3 commits up to the last
// entry of the follower's log instead. That entry may come from a former leader, and be missing on the other nodes: the follower
// would apply it, and skip the committed entry that later replaces it. Then two owners hold one key with the same version.
func capCommitIndex(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	covered := req.PrevLogEntry + uint64(len(req.Entries))
	if req.LeaderCommitIndex <= covered {
		return req
	}
	capped := *req
	capped.LeaderCommitIndex = covered
	return &capped
}
