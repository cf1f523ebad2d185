package raftfix

import "github.com/hashicorp/raft"

// withoutCompacted returns req without the entries that this node has already compacted into a
// snapshot. It also limits the commit index of req; see capCommitIndex.
//
// When a follower's responses are lost, the leader resends entries that the follower may have
// compacted in the meantime. hashicorp/raft v1.7.3 then responds that it lacks the preceding entry.
// The leader backs up further and further, and finally resends its first entry forever.
//
// To prevent that, the returned request makes Raft skip its check of the preceding entry. This is
// safe because entries in a snapshot are committed, so every leader that Raft still accepts has the
// same entries.
//
// Raft may compact more of the log concurrently and reject the request after all. The leader then
// retries.
func (t *Transport) withoutCompacted(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	first, err := t.options.Log.FirstIndex()
	if err != nil || first > 0 && req.PrevLogEntry >= first {
		return capCommitIndex(req) // the preceding entry is still in the log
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
	// Let the follower commit only entries that are known to match the leader's log; see
	// capCommitIndex. All entries up to the index known do match: those in the snapshot are
	// committed, and Raft compares the remaining ones with the message.
	rest.LeaderCommitIndex = min(req.LeaderCommitIndex, known)
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // makes Raft skip its check of the preceding entry
	return &rest
}

// capCommitIndex limits the commit index of req to the last entry that the follower is known to
// share with the leader. That is the last entry in the message, or the preceding entry if the
// message is empty ("index of last new entry" in figure 2 of the Raft paper).
//
// hashicorp/raft v1.7.3 commits up to the end of the follower's log instead. The log may end with
// an uncommitted entry from a former leader. The follower would apply that entry and skip the
// committed one that later replaces it, and two owners would hold one key with the same fencing
// token.
func capCommitIndex(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	covered := req.PrevLogEntry + uint64(len(req.Entries))
	if req.LeaderCommitIndex <= covered {
		return req
	}
	capped := *req
	capped.LeaderCommitIndex = covered
	return &capped
}
