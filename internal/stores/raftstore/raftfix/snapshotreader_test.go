package raftfix

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
)

// A leader is paused while it sends a snapshot. The follower must vote for another leader.
func TestFollowerVotesWhileSnapshotStalls(t *testing.T) {
	for name, c := range map[string]struct {
		last uint64 // entry in the snapshot
		wait time.Duration
	}{
		"a snapshot that it needs":    {last: 9, wait: MessageTimeout},
		"a snapshot that it does not": {last: 1, wait: 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFollower(t)
				f.receive(t, 2, 1, 1, 0, 2)
				snapshot, leader := io.Pipe()
				answers := make(chan raft.RPCResponse, 1)
				f.network.Receive(raft.RPC{RespChan: answers, Reader: snapshot, Command: &raft.InstallSnapshotRequest{
					RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n1"), Addr: []byte("n1@")}, SnapshotVersion: 1,
					Term: 2, LastLogIndex: c.last, LastLogTerm: 1, ConfigurationIndex: 1, Size: 1 << 20,
					Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: "n0@"}}}),
				}})
				leader.Write(make([]byte, 1000)) // and no more
				votes := make(chan raft.RPCResponse, 1)
				go func() {
					vote, _ := f.network.Deliver(&raft.RequestVoteRequest{
						RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n2"), Addr: []byte("n2@")},
						Term:      3, LastLogIndex: 9, LastLogTerm: 2, LeadershipTransfer: true,
					}, nil)
					votes <- vote
				}()
				select {
				case vote := <-votes:
					if r, ok := vote.Response.(*raft.RequestVoteResponse); !ok || !r.Granted {
						t.Errorf("the follower answers %+v, %v", vote.Response, vote.Error)
					}
				case <-time.After(c.wait + time.Second):
					t.Error("the follower does not answer a candidate")
				}
				synctest.Wait()
				if len(answers) > 0 {
					t.Error("the snapshot was answered before its end, so the next message would be read from the middle of it")
				}
				leader.Close()
				<-answers
			})
		})
	}
}

func TestSnapshotReaderReturnsAllData(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := &Transport{closed: make(chan struct{})}
		data := bytes.Repeat([]byte("0123456789"), 50_000)
		source, sender := io.Pipe()
		answers := make(chan raft.RPCResponse, 1)
		rpc := m.limitStalls(raft.RPC{Reader: source, RespChan: answers})
		go func() {
			for rest := data; len(rest) > 0; {
				n := min(len(rest), 77_777)
				sender.Write(rest[:n])
				rest = rest[n:]
				time.Sleep(MessageTimeout - time.Second) // slow, but never silent for too long
			}
			sender.Close()
		}()
		if got, err := io.ReadAll(rpc.Reader); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%d of %d bytes, %v", len(got), len(data), err)
		}
		rpc.Respond("taken", nil)
		if resp := <-answers; resp.Response != "taken" {
			t.Errorf("the answer is %+v", resp)
		}
	})
}
