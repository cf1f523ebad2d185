package raftfix

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

var errSnapshotStalled = errors.New("the leader has stopped in the middle of a snapshot")

// snapshotReader reads a snapshot from the leader, and fails if no data arrives for MessageTimeout.
//
// hashicorp/raft v1.7.3 reads a snapshot in the goroutine that also votes and stands for
// election, and sets no deadline. The kernel of a paused leader keeps the connection
// alive, so this node would wait for as long as the leader is paused, and with one more
// node there would be no majority to elect another one.
type snapshotReader struct {
	*io.PipeReader
	sender *io.PipeWriter
}

func (r snapshotReader) Read(p []byte) (int, error) {
	stalled := time.AfterFunc(MessageTimeout, func() { r.sender.CloseWithError(errSnapshotStalled) })
	defer stalled.Stop()
	return r.PipeReader.Read(p)
}

// limitStalls makes raft read a snapshot through a snapshotReader, so that it cannot block forever. It delays the answer until
// the connection was read to the end of the snapshot, since the transport reads the next message as soon as it has the answer.
func (t *Transport) limitStalls(rpc raft.RPC) raft.RPC {
	reader, sender := io.Pipe()
	read := make(chan struct{})
	go func(source io.Reader) {
		defer close(read)
		_, err := io.Copy(sender, source)
		sender.CloseWithError(err)
		io.Copy(io.Discard, source) // the rest after a stall
	}(rpc.Reader)
	answers := make(chan raft.RPCResponse, 1)
	go func(to chan<- raft.RPCResponse) {
		defer sender.CloseWithError(raft.ErrTransportShutdown) // no effect after the end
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
