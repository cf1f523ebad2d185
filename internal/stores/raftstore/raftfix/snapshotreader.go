package raftfix

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

var errSnapshotStalled = errors.New("the leader has stopped in the middle of a snapshot")

// snapshotReader reads a snapshot from the leader and fails if no data arrives for MessageTimeout.
//
// hashicorp/raft v1.7.3 reads snapshots without a deadline, in the same goroutine that votes and
// campaigns. A paused leader's kernel keeps the connection alive, so this node would be stuck for
// the whole pause. In a three-node cluster, that leaves no quorum to elect a new leader.
type snapshotReader struct {
	*io.PipeReader
	sender *io.PipeWriter
}

func (r snapshotReader) Read(p []byte) (int, error) {
	stalled := time.AfterFunc(MessageTimeout, func() { r.sender.CloseWithError(errSnapshotStalled) })
	defer stalled.Stop()
	return r.PipeReader.Read(p)
}

// limitStalls returns rpc with its data wrapped in a snapshotReader. It holds back Raft's response
// until the whole snapshot has been consumed, because the transport starts reading the next message
// as soon as it has the response.
func (t *Transport) limitStalls(rpc raft.RPC) raft.RPC {
	reader, sender := io.Pipe()
	read := make(chan struct{})
	go func(source io.Reader) {
		defer close(read)
		_, err := io.Copy(sender, source)
		sender.CloseWithError(err)
		io.Copy(io.Discard, source) // drain what is left after a stall
	}(rpc.Reader)
	answers := make(chan raft.RPCResponse, 1)
	go func(to chan<- raft.RPCResponse) {
		defer sender.CloseWithError(raft.ErrTransportShutdown) // a no-op if the copy has finished
		select {
		case resp := <-answers:
			select {
			case <-read:
				to <- resp
			case <-t.closed:
			}
		case <-t.closed:
		}
	}(rpc.RespChan)
	rpc.Reader, rpc.RespChan = snapshotReader{reader, sender}, answers
	return rpc
}
