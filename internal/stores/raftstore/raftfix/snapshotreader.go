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
// hashicorp/raft v1.7.3 reads snapshots without a deadline, in the goroutine that also votes and
// starts elections. If the leader's process is paused during the transfer, its kernel keeps the
// connection alive. This node would then be unable to vote for the whole pause. In a three-node
// cluster, the one remaining node cannot elect a new leader.
type snapshotReader struct {
	*io.PipeReader
	sender *io.PipeWriter
}

func (r snapshotReader) Read(p []byte) (int, error) {
	stalled := time.AfterFunc(MessageTimeout, func() { r.sender.CloseWithError(errSnapshotStalled) })
	defer stalled.Stop()
	return r.PipeReader.Read(p)
}

// limitStalls returns rpc with its data wrapped in a snapshotReader.
//
// It also delays Raft's response until all snapshot data has been read from the connection. The
// network transport starts reading the next message as soon as it has the response, so no snapshot
// data may be left at that point.
func (t *Transport) limitStalls(rpc raft.RPC) raft.RPC {
	reader, sender := io.Pipe()
	read := make(chan struct{})
	go func(source io.Reader) {
		defer close(read)
		_, err := io.Copy(sender, source)
		sender.CloseWithError(err)
		// If the transfer stalled, Raft has stopped reading. Discard the rest of the data.
		io.Copy(io.Discard, source)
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
