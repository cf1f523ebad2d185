package raftfix

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// errDeposed is the error for raft when it sends a message for a term that has ended.
var errDeposed = errors.New("this node no longer leads in that term")

// errLaterTerm is the answer to a leader that sends entries of a later term than its own.
var errLaterTerm = errors.New("the message has entries of a later term than its leader's")

// In hashicorp/raft v1.7.3 a leader has a goroutine for each follower. It reads the entries to send one by one, without a lock,
// and outlives the leadership by up to 15 s. In that time the next leader replaces the end of this node's log, so a message could
// mix entries of both logs. A follower that does not know the new term would accept it. Later leaders compare only the last entry
// of the message, which is correct, and never correct the entries before it.
//
// So a message is sent only while its term is the term on disk. Raft writes a later term
// before it changes the log for the next leader, so the entries of such a message were read earlier.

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

var errCommitStalled = errors.New("entries of this leader have reached no majority for too long; it lets another node lead")

// maySend returns an error if this node must not send anything as the leader of a term.
//
// It must not send once it has stepped down, even if no later term has begun: the goroutine that
// sends heartbeats outlives the leadership too, and each heartbeat would keep its follower
// from electing another leader.
//
// It must not send while its entries do not reach a majority: a wrong MTU or a firewall can drop long messages, and let short
// ones pass. Every answer to a heartbeat extends the leadership, so in hashicorp/raft v1.7.3 such a leader would stay, and every
// lock would fail.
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

// Pipeline is a pipeline that closes itself if it is full for longer than a message may take. In hashicorp/raft v1.7.3, the
// sending goroutine waits for a free slot even when no goroutine receives the answers any more, because the follower has a newer
// term. Shutdown would wait for that goroutine.
type Pipeline struct{ raft.AppendPipeline }

func (p Pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	timer := time.AfterFunc(MessageTimeout, func() { p.AppendPipeline.Close() })
	defer timer.Stop()
	return p.AppendPipeline.AppendEntries(req, resp)
}

// messageBytes limits the bytes of entries in a message, unless a single entry has more.
// A message has up to 2 MiB, so a link must carry 4 Mbit/s to deliver each within MessageTimeout.
const messageBytes = 1 << 20

// shorten removes entries from the end of a message, for the next message. hashicorp/raft v1.7.3 puts up to 64 entries of any
// size into a message, and each message has the same timeout, so a follower behind a slow link could never catch up. Raft
// continues after the last entry that is in the message when the call returns.
func shorten(req *raft.AppendEntriesRequest) {
	bytes := 0
	for i, entry := range req.Entries {
		if bytes += len(entry.Data); bytes > messageBytes && i > 0 {
			req.Entries = req.Entries[:i]
			return
		}
	}
}

// HasLaterTerm reports whether a message has an entry of a later term than its leader's. No leader has such entries in its log,
// so the message comes from a deposed leader of a version without the check above.
func HasLaterTerm(command any) bool {
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		return req.PrevLogTerm > req.Term || slices.ContainsFunc(req.Entries, func(entry *raft.Log) bool { return entry.Term > req.Term })
	case *raft.InstallSnapshotRequest:
		return req.LastLogTerm > req.Term
	}
	return false
}
