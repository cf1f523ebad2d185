package raftfix

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// errDeposed is returned to Raft when it sends a message for a leadership that has ended.
var errDeposed = errors.New("this node no longer leads in that term")

// errLaterTerm is the response to a message whose entries have a later term than its sender.
var errLaterTerm = errors.New("the message has entries of a later term than its leader's")

// A deposed leader must stop sending entries, or it can corrupt a follower's log. In hashicorp/raft
// v1.7.3, the leader runs a replication goroutine for each follower, and this can happen:
//
//  1. The node loses leadership, but the goroutine keeps running for up to 15 s.
//  2. The goroutine builds a message by reading entries one by one, without a lock.
//  3. Meanwhile the next leader replaces the tail of this node's log, so the message mixes old and
//     new entries.
//  4. A follower that has not seen the new term accepts the message.
//  5. Later leaders compare only the follower's last entry, which matches. They never repair the
//     wrong entries before it.
//
// The transport therefore sends a message only if the message's term is still the term on disk.
// Raft persists a new term before it changes the log for the next leader. An unchanged term thus
// proves that the whole message was read from the old log.

func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.maySend(req.Term); err != nil {
		return err
	}
	shorten(req)
	return t.Network.AppendEntries(id, addr, req, resp)
}

func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.maySend(req.Term); err != nil {
		return err
	}
	return t.Network.InstallSnapshot(id, addr, req, resp, data)
}

var errCommitStalled = errors.New("this leader's entries have not reached a quorum for too long; stepping down")

// maySend returns an error if this node must not send messages as the leader of the given term.
// There are three such cases:
//
//   - The node has stepped down, even if no later term has started. Raft's heartbeat goroutines
//     keep running after that, and each heartbeat would delay the next election.
//   - The node has lost its data directory.
//   - The node's entries fail to commit. A wrong MTU or a firewall can drop large messages and let
//     small ones through. In hashicorp/raft v1.7.3, successful heartbeats would keep such a node
//     the leader while every lock request fails.
func (t *Transport) maySend(term uint64) error {
	r := t.raft.Load()
	switch {
	case t.options.Terms.Current() != term, r != nil && r.State() != raft.Leader:
		return errDeposed
	case t.options.dataDirLost():
		return errDataDirLost
	case t.options.CommitStalled != nil && t.options.CommitStalled():
		return errCommitStalled
	}
	return nil
}

func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.Network.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	return leaderPipeline{Pipeline{p}, t}, nil
}

// leaderPipeline is a pipeline that sends entries only while maySend allows it.
type leaderPipeline struct {
	raft.AppendPipeline
	transport *Transport
}

func (p leaderPipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.transport.maySend(req.Term); err != nil {
		return nil, err
	}
	shorten(req)
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Pipeline wraps a Raft pipeline and closes it if a send blocks for longer than MessageTimeout.
//
// This prevents a hang in hashicorp/raft v1.7.3. When a follower reports a newer term, the
// goroutine that consumes the pipeline's responses exits. The pipeline fills up, and the sender
// waits forever for a free slot. Raft's Shutdown then waits forever for the sender.
type Pipeline struct{ raft.AppendPipeline }

func (p Pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	timer := time.AfterFunc(MessageTimeout, func() { p.AppendPipeline.Close() })
	defer timer.Stop()
	return p.AppendPipeline.AppendEntries(req, resp)
}

// messageBytes limits the entry data in one message. The first entry is always sent, even if it is
// larger, so a message can reach 2 MiB. A link needs 4 Mbit/s to deliver such a message within
// MessageTimeout.
const messageBytes = 1 << 20

// shorten drops whole entries from the end of req until the data of the remaining ones fits in
// messageBytes. It always keeps the first entry, however large.
//
// hashicorp/raft v1.7.3 sends up to 64 entries of any size under a fixed timeout, so a follower on
// a slow link might never catch up. The dropped entries are not lost: Raft looks at req after the
// call, and starts its next message after the last entry that req still contains.
func shorten(req *raft.AppendEntriesRequest) {
	bytes := 0
	for i, entry := range req.Entries {
		bytes += len(entry.Data)
		if bytes > messageBytes && i > 0 {
			req.Entries = req.Entries[:i]
			return
		}
	}
}

// HasLaterTerm reports whether a Raft message refers to an entry whose term is later than the
// sender's term. No legitimate leader has such an entry, so the sender must be a deposed leader.
// The check in maySend prevents such messages. This one keeps them out of the log if the sender
// lacks that check, as some builds before 1.0 do.
func HasLaterTerm(command any) bool {
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		return req.PrevLogTerm > req.Term || slices.ContainsFunc(req.Entries, func(entry *raft.Log) bool { return entry.Term > req.Term })
	case *raft.InstallSnapshotRequest:
		return req.LastLogTerm > req.Term
	}
	return false
}
