package raftfix

import (
	"errors"

	"github.com/hashicorp/raft"
)

// hashicorp/raft v1.7.3 drops the whole log when a leader sends a snapshot, even if the log has the entries in the snapshot and
// newer ones. Those were confirmed to the leader, and may be committed. So the transport passes a snapshot to raft only if the
// node needs it.

// awaitRaft returns when raft has handled all earlier messages. Otherwise raft might write the entries of the snapshot, and newer
// ones, just after hasSnapshot has read the log. The empty message gets an error, which is ignored.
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

// hasSnapshot reports whether this node already has the entries of a snapshot: it has applied an equal or later snapshot, or its
// log has the last entry of this one, and so all entries before it. An error also means that raft must not install the snapshot.
func (t *Transport) hasSnapshot(req *raft.InstallSnapshotRequest) (bool, error) {
	term, err := t.options.Terms.GetUint64(KeyCurrentTerm)
	if err != nil || req.Term < term {
		return false, nil // raft refuses it
	}
	var entry raft.Log
	missing := t.options.Log.GetLog(req.LastLogIndex, &entry)
	if missing == nil && entry.Term == req.LastLogTerm {
		return true, nil
	}
	// Raft may drop entries from the log at any time, after it has written a snapshot of them.
	// So the snapshots are read after the log.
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
		// The leader's entry is committed, so this entry and all after it are not.
		err = t.options.Log.DeleteRange(req.LastLogIndex, last)
	}
	t.options.Conflict(last, req.LastLogIndex)
	return false, errors.Join(errConflict, err)
}

var errConflict = errors.New("the end of this node's log was never committed; the node has to start again")

// newestApplied returns the newest snapshot whose state this node has. A snapshot from the leader is on disk before raft restores
// it. That may fail, for example without a free file descriptor, and then the node needs the snapshot again.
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

// acceptSnapshot answers as raft does after installing a snapshot. If the term is new to this node, the leader has to try again
// after the next heartbeat, which announces the term.
func (t *Transport) acceptSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	respond(rpc, func() (any, error) {
		term, err := t.options.Terms.GetUint64(KeyCurrentTerm)
		return &raft.InstallSnapshotResponse{
			RPCHeader: req.RPCHeader, Term: term, Success: err == nil && term == req.Term,
		}, nil
	})
}
