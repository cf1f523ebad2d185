package raftfix

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// MessageTimeout is the timeout for a Raft message to another node.
const MessageTimeout = 5 * time.Second

// Network is the Raft transport that a [Transport] wraps.
type Network interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// Transport wraps Raft's network transport. It rejects or rewrites incoming and outgoing messages
// to work around the bugs listed in the package comment.
type Transport struct {
	Network
	options  Options
	raft     atomic.Pointer[raft.Raft] // nil until Started
	received chan raft.RPC             // messages for raft
	closed   chan struct{}
	ended    chan struct{} // closed when receive has returned
	once     sync.Once
}

// Options give a [Transport] access to its node's state.
type Options struct {
	Log       raft.LogStore
	Terms     *Terms
	Snapshots raft.SnapshotStore

	// Admission reports whether the node may take part in Raft. Its first result is the log index
	// from which the node is a member. The node may vote only after its log has reached that index.
	Admission func() (since uint64, admitted bool)

	// Conflict is called when a snapshot from the leader shows that the last entries of this node's
	// log were never committed. The uncommitted entries run from the snapshot's index to the log's
	// last index, and both indexes are passed as arguments. Raft cannot continue without a restart.
	Conflict func(last, snapshot uint64)

	// CommitStalled reports whether this leader has been unable to commit for too long. It may be
	// nil.
	CommitStalled func() bool

	// DataDirLost reports whether the node has lost its data directory and must stop taking part in
	// Raft. It may be nil.
	DataDirLost func() bool
}

var errDataDirLost = errors.New("the data directory of this node is gone, so it takes no part in the cluster")

func (o *Options) dataDirLost() bool { return o.DataDirLost != nil && o.DataDirLost() }

// NewTransport wraps network and starts receiving from it. The caller must call Close.
func NewTransport(network Network, options Options) *Transport {
	t := &Transport{Network: network, options: options, received: make(chan raft.RPC)}
	t.closed, t.ended = make(chan struct{}), make(chan struct{})
	go t.receive()
	return t
}

// Started must be called with the Raft instance that uses this transport. NewTransport cannot take
// r as an argument, because creating r requires the transport.
func (t *Transport) Started(r *raft.Raft) { t.raft.Store(r) }

func (t *Transport) Consumer() <-chan raft.RPC { return t.received }

// Close closes the transport and its network. After it returns, the transport no longer reads the
// log, which matters because raft-wal v0.4.2 panics when a closed log is read.
func (t *Transport) Close() error {
	t.once.Do(func() { close(t.closed) })
	err := t.Network.Close()
	<-t.ended
	return err
}

// receive filters incoming messages and passes them to Raft until Close is called.
func (t *Transport) receive() {
	defer close(t.ended)
	for {
		select {
		case rpc := <-t.Network.Consumer():
			if t.reject(rpc) {
				continue
			}
			switch req := rpc.Command.(type) {
			case *raft.InstallSnapshotRequest:
				t.awaitRaft()
				known, err := t.hasSnapshot(req)
				if err != nil {
					respond(rpc, func() (any, error) { return nil, err })
					continue
				}
				if known {
					t.acceptSnapshot(rpc, req)
					continue
				}
				rpc = t.limitStalls(rpc)
			case *raft.AppendEntriesRequest:
				rpc.Command = t.withoutCompacted(req)
			case *raft.RequestVoteRequest:
				req.ID = t.knownVoter(req.ID)
				req.LeadershipTransfer = req.LeadershipTransfer || t.silentLeader() != ""
			case *raft.RequestPreVoteRequest:
				req.ID = t.knownVoter(req.ID)
				if leader := t.silentLeader(); leader != "" {
					req.Addr = t.EncodePeer("", leader)
				}
			}
			select {
			case t.received <- rpc:
			case <-t.closed:
				return
			}
		case <-t.closed:
			return
		}
	}
}

// A node that has lost its data directory must not become the leader, so RequestVote and
// RequestPreVote both fail on such a node.

func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.options.dataDirLost() {
		return errDataDirLost
	}
	return t.Network.RequestVote(id, addr, req, resp)
}

func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.options.dataDirLost() {
		return errDataDirLost
	}
	return t.Network.RequestPreVote(id, addr, req, resp)
}

// Campaign makes a follower start an election immediately, as in a leadership transfer.
func (t *Transport) Campaign() {
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	select {
	case t.received <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-t.closed:
	}
}

// respond replies to rpc without involving Raft. It calls resp to get the response.
//
// If rpc carries snapshot data, the data must be read and discarded first. respond does that in a
// new goroutine, because the sender may stall.
func respond(rpc raft.RPC, resp func() (any, error)) {
	if rpc.Reader == nil {
		rpc.Respond(resp())
		return
	}
	go func() {
		io.Copy(io.Discard, rpc.Reader)
		rpc.Respond(resp())
	}()
}
