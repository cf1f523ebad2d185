package raftfix

import (
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// Raft must get only entries that it can append.
func TestEntriesInSnapshotAreLeftOut(t *testing.T) {
	type request struct {
		before      uint64 // the entry before the first one in the message
		first, last uint64 // the entries; zero for none
		commit      uint64
	}
	for name, c := range map[string]struct {
		log         [2]uint64 // its first and last entry; zero for none
		snapshot    uint64    // its last entry; zero for none
		sent, given request
	}{
		"after the log":                      {[2]uint64{4, 8}, 6, request{8, 9, 9, 8}, request{8, 9, 9, 8}},
		"after the first entry of the log":   {[2]uint64{4, 8}, 6, request{4, 5, 9, 8}, request{4, 5, 9, 8}},
		"at the first entry of the log":      {[2]uint64{4, 8}, 6, request{3, 4, 9, 8}, request{0, 7, 9, 8}},
		"from the beginning":                 {[2]uint64{4, 8}, 6, request{0, 1, 9, 8}, request{0, 7, 9, 8}},
		"committed beyond the message":       {[2]uint64{4, 8}, 6, request{6, 7, 7, 9}, request{6, 7, 7, 7}},
		"committed beyond an empty message":  {[2]uint64{4, 8}, 6, request{7, 0, 0, 8}, request{7, 0, 0, 7}},
		"committed beyond a first message":   {[2]uint64{1, 8}, 0, request{0, 1, 2, 8}, request{0, 1, 2, 2}},
		"up to the snapshot's last":          {[2]uint64{4, 8}, 6, request{2, 3, 6, 8}, request{0, 0, 0, 6}},
		"up to one beyond it":                {[2]uint64{4, 8}, 6, request{2, 3, 7, 8}, request{0, 7, 7, 7}},
		"up to one before it":                {[2]uint64{4, 8}, 6, request{2, 3, 5, 8}, request{0, 0, 0, 6}},
		"with nothing committed yet":         {[2]uint64{4, 8}, 6, request{2, 3, 5, 2}, request{0, 0, 0, 2}},
		"nothing":                            {[2]uint64{4, 8}, 6, request{2, 0, 0, 8}, request{0, 0, 0, 6}},
		"after a snapshot, and no log":       {[2]uint64{}, 6, request{6, 7, 9, 8}, request{0, 7, 9, 8}},
		"before a snapshot, and no log":      {[2]uint64{}, 6, request{5, 6, 9, 8}, request{0, 7, 9, 8}},
		"beyond a snapshot, and no log":      {[2]uint64{}, 6, request{7, 8, 9, 8}, request{7, 8, 9, 8}},
		"after a snapshot, where a log goes": {[2]uint64{7, 8}, 6, request{6, 7, 9, 8}, request{0, 7, 9, 8}},
		"to an empty node":                   {[2]uint64{}, 0, request{0, 1, 9, 8}, request{0, 1, 9, 8}},
		"beyond an empty node":               {[2]uint64{}, 0, request{3, 4, 9, 8}, request{3, 4, 9, 8}},
		"again, before any snapshot":         {[2]uint64{1, 8}, 0, request{0, 1, 9, 8}, request{0, 1, 9, 8}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
				if c.snapshot > 0 {
					sink, _ := memory.Create(1, c.snapshot, 2, raft.Configuration{}, 1, nil)
					sink.Close()
				}
				for index := c.log[0]; index > 0 && index <= c.log[1]; index++ {
					memory.StoreLog(&raft.Log{Index: index, Term: 2})
				}
				m := newTransport(t, raftsim.NewTransport(raftsim.NewNetwork(1, 1), 0, "n0@"), memory, nil)
				defer m.Close()
				req := &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: c.sent.before, PrevLogTerm: 2, LeaderCommitIndex: c.sent.commit}
				for index := c.sent.first; index > 0 && index <= c.sent.last; index++ {
					req.Entries = append(req.Entries, &raft.Log{Index: index, Term: 2})
				}
				go func() { m.Network.(*raftsim.Transport).Receive(raft.RPC{Command: req}) }()
				got := (<-m.Consumer()).Command.(*raft.AppendEntriesRequest)
				given := request{before: got.PrevLogEntry, commit: got.LeaderCommitIndex}
				if n := len(got.Entries); n > 0 {
					given.first, given.last = got.Entries[0].Index, got.Entries[n-1].Index
				}
				if given != c.given {
					t.Errorf("raft gets %+v, want %+v", given, c.given)
				}
				if compare := got.PrevLogTerm != 0; compare != (c.given.before == c.sent.before && c.given.first == c.sent.first) || got.Term != 3 {
					t.Errorf("the term of the previous entry is %d, with a leader of the term %d", got.PrevLogTerm, got.Term)
				}
			})
		})
	}
}
