package raftfix

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// follower is a node of three. The test sends it messages as a leader would.
type follower struct {
	disk    *raftsim.Disk
	raft    *raft.Raft
	network *raftsim.Transport
	patched *Transport
	applied []string // "index@term" of each entry that the state machine got

	restoreErrors []error // of the next attempts to restore a snapshot
}

// newTransport wraps a network for a node that has been admitted.
func newTransport(t *testing.T, network Network, disk *raftsim.Disk, conflict func(last, snapshot uint64)) *Transport {
	t.Helper()
	terms, err := NewTerms(disk)
	if err != nil {
		t.Fatal(err)
	}
	return NewTransport(network, Options{Log: disk, Terms: terms, Snapshots: disk, Admission: isAdmitted, Conflict: conflict})
}

// newFollower starts node n0 of n0, n1 and n2. The caller closes it.
func newFollower(t *testing.T) *follower {
	memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
	f := &follower{disk: memory, network: raftsim.NewTransport(raftsim.NewNetwork(1, 3), 0, "n0@")}
	m := newTransport(t, f.network, memory, func(last, snapshot uint64) { t.Errorf("conflict over %d to %d", snapshot, last) })
	f.patched = m
	config := raft.DefaultConfig()
	config.LocalID, config.Logger, config.NoLegacyTelemetry = "n0", hclog.NewNullLogger(), true
	members := raft.Configuration{Servers: []raft.Server{{ID: "n0", Address: "n0@"}, {ID: "n1", Address: "n1@"}, {ID: "n2", Address: "n2@"}}}
	if err := raft.BootstrapCluster(config, memory, memory, memory, m, members); err != nil {
		t.Fatal(err)
	}
	node, err := raft.NewRaft(config, recordingFSM{f}, memory, m.options.Terms, memory, m)
	if err != nil {
		t.Fatal(err)
	}
	f.raft = node
	t.Cleanup(func() { node.Shutdown().Error(); m.Close() })
	return f
}

// recordingFSM records the applied entries.
type recordingFSM struct{ *follower }

func (r recordingFSM) Apply(entry *raft.Log) any {
	r.applied = append(r.applied, fmt.Sprintf("%d@%d", entry.Index, entry.Term))
	return nil
}
func (r recordingFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }

func (r recordingFSM) Restore(snapshot io.ReadCloser) error {
	defer snapshot.Close()
	if len(r.restoreErrors) == 0 {
		return nil
	}
	err := r.restoreErrors[0]
	r.restoreErrors = r.restoreErrors[1:]
	return err
}

// receive delivers entries of a term that follow the entry prev.
func (f *follower) receive(t *testing.T, term, prev, prevTerm, commit uint64, entries ...uint64) {
	t.Helper()
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n1"), Addr: []byte("n1@")},
		Term:      term, PrevLogEntry: prev, PrevLogTerm: prevTerm, LeaderCommitIndex: commit,
	}
	for _, index := range entries {
		req.Entries = append(req.Entries, &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte("x")})
	}
	resp, delivered := f.network.Deliver(req, nil)
	if r, ok := resp.Response.(*raft.AppendEntriesResponse); !delivered || !ok || !r.Success {
		t.Fatalf("the follower refuses the message: %+v", resp)
	}
	synctest.Wait()
}

// A former leader has an entry that no other node has. The new leader has committed another entry in its place, and first sends a
// message without entries.
func TestUncommittedEntryOfFormerLeaderIsNotApplied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFollower(t)
		f.receive(t, 2, 1, 1, 3, 2, 3)
		f.receive(t, 2, 3, 2, 3, 4) // only this node has entry 4 of term 2
		f.receive(t, 3, 3, 2, 4)    // entry 4 of term 3 is committed
		f.receive(t, 3, 3, 2, 4, 4)
		if want := "[2@2 3@2 4@3]"; fmt.Sprint(f.applied) != want {
			t.Errorf("applied %v, want %v", f.applied, want)
		}
	})
}
