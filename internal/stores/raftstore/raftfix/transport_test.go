package raftfix

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// A follower must not drop entries that it has confirmed to a leader.
func TestSnapshotOfKnownEntriesIsNotInstalled(t *testing.T) {
	for name, c := range map[string]struct {
		index, term uint64 // of the last entry in the snapshot
		leader      uint64 // the term of the sender
		raft        bool   // raft has to decide
		success     bool
		conflict    bool
	}{
		"it ends in the middle of the log":     {index: 5, term: 2, leader: 3, success: true},
		"it ends where the log does":           {index: 8, term: 2, leader: 3, success: true},
		"it goes beyond the log":               {index: 9, term: 2, leader: 3, raft: true},
		"it is older than the node's snapshot": {index: 2, term: 2, leader: 3, success: true},
		"the log has another entry at its end": {index: 5, term: 3, leader: 3, conflict: true},
		"it comes from an old leader":          {index: 5, term: 2, leader: 2, raft: true},
		"it comes from a new leader":           {index: 5, term: 2, leader: 4, success: false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
				memory.SetUint64(KeyCurrentTerm, 3)
				sink, _ := memory.Create(1, 3, 2, raft.Configuration{}, 1, nil)
				sink.Close()
				for index := uint64(4); index <= 8; index++ {
					memory.StoreLog(&raft.Log{Index: index, Term: 2})
				}
				network := raftsim.NewNetwork(1, 1)
				conflict := false
				m := newTransport(t, raftsim.NewTransport(network, 0, "n0@"), memory, func(uint64, uint64) { conflict = true })
				defer m.Close()
				answers, data := make(chan raft.RPCResponse, 1), bytes.NewReader([]byte("a snapshot"))
				go func() {
					m.Network.(*raftsim.Transport).Receive(raft.RPC{
						Command: &raft.InstallSnapshotRequest{Term: c.leader, LastLogIndex: c.index, LastLogTerm: c.term}, Reader: data, RespChan: answers,
					})
				}()
				nothing := <-m.Consumer()
				nothing.Respond(nil, nil) // raft has handled all earlier messages
				select {
				case <-m.Consumer():
					if !c.raft {
						t.Error("raft gets the snapshot")
					}
				case resp := <-answers:
					r, ok := resp.Response.(*raft.InstallSnapshotResponse)
					if c.raft || ok && r.Success != c.success || (resp.Error != nil) != c.conflict || data.Len() > 0 {
						t.Errorf("the answer is %+v, %v, and %d bytes are unread", resp.Response, resp.Error, data.Len())
					}
				}
				if conflict != c.conflict {
					t.Errorf("conflict: %v", conflict)
				}
				if last, _ := memory.LastIndex(); (last == 4) != c.conflict { // otherwise the conflict would return at the next start
					t.Errorf("the log ends with entry %d", last)
				}
			})
		})
	}
}

// A follower gets a snapshot while it still writes the same entries and newer ones.
func TestSnapshotOfEntriesBeingWrittenIsNotInstalled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFollower(t)
		members := raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: "n0@"}, {ID: "n1", Address: "n1@"}, {ID: "n2", Address: "n2@"}}}
		from := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n1"), Addr: []byte("n1@")}
		entries := &raft.AppendEntriesRequest{RPCHeader: from, Term: 2, PrevLogEntry: 1, PrevLogTerm: 1}
		for index := uint64(2); index <= 10; index++ {
			entries.Entries = append(entries.Entries, &raft.Log{Index: index, Term: 2, Type: raft.LogNoop})
		}
		written := make(chan raft.RPCResponse, 1)
		go func() {
			resp, _ := f.network.Deliver(entries, nil)
			written <- resp
		}()
		synctest.Wait() // until raft waits for the disk
		data := []byte("state")
		resp, _ := f.network.Deliver(&raft.InstallSnapshotRequest{
			RPCHeader: from, SnapshotVersion: 1, Term: 2, LastLogIndex: 8, LastLogTerm: 2,
			Configuration: raft.EncodeConfiguration(members), ConfigurationIndex: 1, Size: int64(len(data)),
		}, data)
		if r, ok := (<-written).Response.(*raft.AppendEntriesResponse); !ok || !r.Success {
			t.Errorf("the answer to the entries is %+v", r)
		}
		if r, ok := resp.Response.(*raft.InstallSnapshotResponse); !ok || !r.Success {
			t.Errorf("the answer to the snapshot is %+v", r)
		}
		if last, _ := f.disk.LastIndex(); last != 10 {
			t.Errorf("the log ends with entry %d, want 10", last)
		}
	})
}

// droppingLog simulates Raft compacting the log just before an entry is read.
type droppingLog struct{ *raftsim.Disk }

func (d droppingLog) GetLog(index uint64, entry *raft.Log) error {
	sink, _ := d.Create(1, 8, 2, raft.Configuration{}, 1, nil)
	sink.Close()
	d.DeleteRange(1, 8)
	return d.Disk.GetLog(index, entry)
}

func TestSnapshotOfEntriesBeingDroppedIsNotInstalled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
		memory.SetUint64(KeyCurrentTerm, 3)
		for index := uint64(1); index <= 9; index++ {
			memory.StoreLog(&raft.Log{Index: index, Term: 2})
		}
		terms, err := NewTerms(memory)
		if err != nil {
			t.Fatal(err)
		}
		m := &Transport{options: Options{Log: droppingLog{memory}, Terms: terms, Snapshots: memory, Conflict: func(last, snapshot uint64) {
			t.Errorf("conflict over %d to %d", snapshot, last)
		}}}
		if known, err := m.hasSnapshot(&raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 5, LastLogTerm: 2}); !known || err != nil {
			t.Errorf("known: %v, %v", known, err)
		}
	})
}

// A snapshot has arrived, but cannot be opened, since the process has no free file descriptor.
func TestSnapshotThatWasNotRestoredIsInstalledAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFollower(t)
		f.patched.Started(f.raft)
		f.restoreErrors = []error{errors.New("too many open files")}
		members := raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: "n0@"}, {ID: "n1", Address: "n1@"}, {ID: "n2", Address: "n2@"}}}
		for _, taken := range []bool{false, true} {
			resp, _ := f.network.Deliver(&raft.InstallSnapshotRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n1"), Addr: []byte("n1@")}, SnapshotVersion: 1,
				Term: 2, LastLogIndex: 9, LastLogTerm: 2, ConfigurationIndex: 1, Size: 5, Configuration: raft.EncodeConfiguration(members),
			}, []byte("state"))
			if r, ok := resp.Response.(*raft.InstallSnapshotResponse); !ok || r.Success != taken {
				t.Errorf("the answer is %+v, %v; taken: %v", resp.Response, resp.Error, taken)
			}
			if applied := f.raft.AppliedIndex(); (applied == 9) != taken {
				t.Errorf("applied up to %d; taken: %v", applied, taken)
			}
		}
		f.receive(t, 2, 9, 2, 10, 10)
		if want := "[10@2]"; fmt.Sprint(f.applied) != want {
			t.Errorf("applied %v, want %v", f.applied, want)
		}
	})
}
