package raftfix

import (
	"errors"

	"github.com/hashicorp/raft"
)

// hashicorp/raft v1.7.3 discards the whole log when it installs a snapshot, even if the log
// contains the snapshot's entries and newer ones. The newer entries were acknowledged to the leader
// and may be committed. The transport therefore passes a snapshot to Raft only if the node needs
// it.

// awaitRaft waits until Raft has handled all earlier messages. It does so by sending Raft an empty
// message and waiting for the error response.
//
// It must be called before hasSnapshot, to prevent this race:
//  1. Raft has received new entries, but has not appended them yet.
//  2. hasSnapshot finds that the log lacks the entries of the offered snapshot.
//  3. Raft appends the entries, which may go beyond the snapshot.
//  4. Raft installs the snapshot and discards the whole log, including the newer entries.
func (t *Transport) awaitRaft() {
	resp := make(chan raft.RPCResponse, 1)
	select {
	case t.received <- raft.RPC{RespChan: resp}:
	case <-t.closed:
		return
	}
	select {
	case <-resp:
	case <-t.closed:
	}
}

// hasSnapshot reports whether this node already has the contents of the snapshot that the leader
// offers in req. The node has them in two cases:
//   - It has applied the same snapshot or a newer snapshot.
//   - Its log contains the snapshot's last entry, and hence all earlier entries.
//
// The caller may pass the snapshot to Raft only if hasSnapshot returns false and no error.
func (t *Transport) hasSnapshot(req *raft.InstallSnapshotRequest) (bool, error) {
	term, err := t.options.Terms.GetUint64(KeyCurrentTerm)
	if err != nil || req.Term < term {
		return false, nil // Raft will reject the stale term
	}
	var entry raft.Log
	missing := t.options.Log.GetLog(req.LastLogIndex, &entry)
	if missing == nil && entry.Term == req.LastLogTerm {
		return true, nil
	}
	// Look at the local snapshots only after looking at the log. Raft may move entries from the log
	// into a snapshot at any time, so the opposite order could miss the entry in both places.
	if newest, err := t.newestApplied(); err == nil && newest != nil && newest.Index >= req.LastLogIndex {
		return true, nil
	}
	last, err := t.options.Log.LastIndex()
	if err != nil || last <= req.LastLogIndex {
		return false, nil
	}
	if missing != nil && !errors.Is(missing, raft.ErrLogNotFound) {
		return false, missing
	}
	if missing == nil {
		// The local entry at this index differs from the leader's, which is committed. The local
		// entry and all later ones were therefore never committed, and can be deleted.
		err = t.options.Log.DeleteRange(req.LastLogIndex, last)
	}
	t.options.Conflict(last, req.LastLogIndex)
	return false, errors.Join(errConflict, err)
}

var errConflict = errors.New("the end of this node's log was never committed; the node must restart")

// newestApplied returns the newest snapshot that has been applied to this node's state, or nil.
//
// A snapshot on disk has not necessarily been applied. Raft first stores a snapshot from the leader
// and then restores it, and the restore can fail, for example for lack of file descriptors. The
// leader must then send that snapshot again.
func (t *Transport) newestApplied() (*raft.SnapshotMeta, error) {
	metas, err := t.options.Snapshots.List()
	if err != nil {
		return nil, err
	}
	r := t.raft.Load()
	for _, meta := range metas {
		if r == nil || meta.Index <= r.AppliedIndex() {
			return meta, nil
		}
	}
	return nil, nil
}

// acceptSnapshot handles a snapshot whose contents this node already has. It tells the leader that
// the snapshot was installed, without installing it.
//
// If this node has not seen the leader's term yet, acceptSnapshot reports a failure instead. The
// node learns the term from the next heartbeat, and the leader's retry then succeeds.
func (t *Transport) acceptSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	respond(rpc, func() (any, error) {
		term, err := t.options.Terms.GetUint64(KeyCurrentTerm)
		return &raft.InstallSnapshotResponse{
			RPCHeader: req.RPCHeader, Term: term, Success: err == nil && term == req.Term,
		}, nil
	})
}
