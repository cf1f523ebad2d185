package raftfix

import (
	"errors"

	"github.com/hashicorp/raft"
)

// ErrNotAdmitted is the error response of a node that may not take part in Raft yet.
var ErrNotAdmitted = errors.New("this node has an empty disk, and the cluster has not admitted it yet")

// reject responds with an error if rpc must not reach Raft, and reports whether it did so.
func (t *Transport) reject(rpc raft.RPC) bool {
	since, admitted := t.options.Admission()
	var reason error
	switch {
	case t.options.dataDirLost():
		reason = errDataDirLost
	case !admitted, isVoteRequest(rpc) && t.lastIndex() < since:
		reason = ErrNotAdmitted
	case HasLaterTerm(rpc.Command):
		reason = errLaterTerm
	default:
		return false
	}
	respond(rpc, func() (any, error) { return nil, reason })
	return true
}

func isVoteRequest(rpc raft.RPC) bool {
	switch rpc.Command.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		return true
	}
	return false
}

// lastIndex returns the index of the last entry in Raft's log, or zero before Started is called.
func (t *Transport) lastIndex() uint64 {
	if r := t.raft.Load(); r != nil {
		return r.LastIndex()
	}
	return 0
}
