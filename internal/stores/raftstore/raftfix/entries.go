package raftfix

import "github.com/hashicorp/raft"

// withoutCompacted returns req without the entries that this node has already compacted into a
// snapshot. It also limits the commit index of req; see capCommitIndex.
//
// When a follower's responses are lost, the leader resends entries that the follower may have
// compacted in the meantime. Raft checks that the follower has the entry before the resent ones.
// hashicorp/raft v1.7.3 does not find a compacted entry, and rejects the message. The leader then
// tries earlier and earlier entries, and finally resends its first entry forever.
//
// To prevent that, the returned request makes Raft skip the check. This is safe because the entries
// in a snapshot are committed. Every leader whose term Raft still accepts has the same entries.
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
	// The follower may commit only entries that are known to match the leader's log; see
	// capCommitIndex. Entries in the snapshot match because they are committed. The message's
	// remaining entries will match once Raft has processed the message. Limit the commit index to
	// the last of these entries.
	rest.LeaderCommitIndex = min(req.LeaderCommitIndex, known)
	rest.PrevLogEntry, rest.PrevLogTerm = 0, 0 // makes Raft skip its check of the preceding entry
	return &rest
}

// capCommitIndex limits the commit index of req to the last entry that the follower is known to
// share with the leader. That is the last entry in the message, or the preceding entry if the
// message is empty. Figure 2 of the Raft paper calls it the "index of last new entry".
//
// hashicorp/raft v1.7.3 commits up to the end of the follower's log instead. But the log may end
// with an uncommitted entry from a former leader, and the follower would apply that entry. When the
// committed entry for the same index arrived, the follower would skip it as already applied. Two
// owners could then hold one key with the same fencing token.
func capCommitIndex(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	covered := req.PrevLogEntry + uint64(len(req.Entries))
	if req.LeaderCommitIndex <= covered {
		return req
	}
	capped := *req
	capped.LeaderCommitIndex = covered
	return &capped
}
