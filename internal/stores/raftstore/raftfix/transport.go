package raftfix

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// MessageTimeout is how long a message to another node may take.
const MessageTimeout = 5 * time.Second

type Network interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// Transport wraps the network of raft. It refuses or changes messages in both directions, to work around the faults in the
// package's table.
type Transport struct {
	Network
	options  Options
	raft     atomic.Pointer[raft.Raft] // nil until Started
	received chan raft.RPC             // messages for raft
	closed   chan struct{}
	ended    chan struct{} // receive has returned
	once     sync.Once
}

// Options give a Transport access to the state of its node.
type Options struct {
	Log       raft.LogStore
	Terms     *Terms
	Snapshots raft.SnapshotStore

	// Admission reports whether the node may take part in raft. It may vote when its log has reached the entry since.
	Admission func() (since uint64, admitted bool)

	// Conflict is called when the entries of the log from snapshot to last were never committed, and raft cannot continue without
	// a restart.
	Conflict func(last, snapshot uint64)

	// EntriesStall reports whether entries of this leader have reached no majority for too
	// long. Nil means never.
	CommitStalled func() bool

	// Gone reports whether the disk of this node is gone, so that it must not take part in raft any more. Nil means never.
	DataDirLost func() bool
}

var errDataDirLost = errors.New("the data directory of this node is gone, so it takes no part in the cluster")

func (o *Options) dataDirLost() bool { return o.DataDirLost != nil && o.DataDirLost() }

func NewTransport(network Network, options Options) *Transport {
	t := &Transport{Network: network, options: options, received: make(chan raft.RPC)}
	t.closed, t.ended = make(chan struct{}), make(chan struct{})
	go t.receive()
	return t
}

// Started gives the transport access to raft, which is started after it.
func (t *Transport) Started(r *raft.Raft) { t.raft.Store(r) }

func (t *Transport) Consumer() <-chan raft.RPC { return t.received }

// Close closes the network too. When it returns, the transport no longer uses the log: raft-wal v0.4.2 panics if a closed log is
// read.
func (t *Transport) Close() error {
	t.once.Do(func() { close(t.closed) })
	err := t.Network.Close()
	<-t.ended
	return err
}

// receive forwards messages of other nodes to raft until Close.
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

// RequestVote and RequestPreVote ask another node for its vote.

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

// StandNow makes a follower stand for election, as if the leader handed over to it.
func (t *Transport) Campaign() {
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	select {
	case t.received <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-t.closed:
	}
}

// respond answers a message that raft does not get. It first reads the data after the message, in its own goroutine, since the
// sender may stop in the middle.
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
