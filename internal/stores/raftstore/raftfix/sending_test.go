package raftfix

import (
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// outbox counts the messages that raft sends.
type outbox struct {
	Network
	sent int
}

func (o *outbox) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	o.sent++
	return nil
}

func (o *outbox) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	o.sent++
	return nil
}

func (o *outbox) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return outboxPipeline{outbox: o}, nil
}

type outboxPipeline struct {
	raft.AppendPipeline
	outbox *outbox
}

func (p outboxPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.outbox.sent++
	return nil, nil
}

func TestDeposedLeaderSendsNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
		memory.SetUint64(KeyCurrentTerm, 3)
		terms, err := NewTerms(memory)
		if err != nil {
			t.Fatal(err)
		}
		o := &outbox{}
		m := &Transport{Network: o, options: Options{Terms: terms}}
		pipe, err := m.AppendEntriesPipeline("n1", "n1@") // opened while it led
		if err != nil {
			t.Fatal(err)
		}
		send := map[string]func(term uint64) error{
			"entries": func(term uint64) error {
				return m.AppendEntries("n1", "n1@", &raft.AppendEntriesRequest{Term: term}, nil)
			},
			"entries in a pipeline": func(term uint64) error {
				_, err := pipe.AppendEntries(&raft.AppendEntriesRequest{Term: term}, nil)
				return err
			},
			"a snapshot": func(term uint64) error {
				return m.InstallSnapshot("n1", "n1@", &raft.InstallSnapshotRequest{Term: term}, nil, nil)
			},
		}
		for what, send := range send {
			o.sent = 0
			if err := send(3); err != nil || o.sent != 1 {
				t.Errorf("%s in the current term: %v, %d sent", what, err, o.sent)
			}
		}
		terms.SetUint64(KeyCurrentTerm, 4)
		for what, send := range send {
			o.sent = 0
			if err := send(3); !errors.Is(err, errDeposed) || o.sent != 0 {
				t.Errorf("%s after a later term has begun: %v, %d sent", what, err, o.sent)
			}
		}
	})
}

// A leader that has stepped down in its own term must not keep followers from electing another one.
func TestNodeThatDoesNotLeadSendsNoHeartbeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFollower(t)
		terms, err := NewTerms(f.disk)
		if err != nil {
			t.Fatal(err)
		}
		o := &outbox{}
		m := &Transport{Network: o, options: Options{Terms: terms}}
		m.raft.Store(f.raft)
		err = m.AppendEntries("n1", "n1@", &raft.AppendEntriesRequest{Term: terms.term.Load()}, nil)
		if !errors.Is(err, errDeposed) || o.sent != 0 {
			t.Errorf("a heartbeat of a follower: %v, %d sent", err, o.sent)
		}
	})
}

// Without maySend, a deposed leader may send entries of two logs in one message.
func TestEntriesOfLaterTermThanLeaderAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		command any
		refused bool
	}{
		"entries up to the leader's term": {&raft.AppendEntriesRequest{Term: 3, PrevLogTerm: 1, Entries: []*raft.Log{{Term: 2}, {Term: 3}}}, false},
		"an entry of a later term":        {&raft.AppendEntriesRequest{Term: 3, PrevLogTerm: 1, Entries: []*raft.Log{{Term: 2}, {Term: 4}}}, true},
		"after an entry of a later term":  {&raft.AppendEntriesRequest{Term: 3, PrevLogTerm: 4}, true},
		"a snapshot of the leader's term": {&raft.InstallSnapshotRequest{Term: 3, LastLogTerm: 3}, false},
		"a snapshot of a later term":      {&raft.InstallSnapshotRequest{Term: 3, LastLogTerm: 4}, true},
		"a request for a vote":            {&raft.RequestVoteRequest{Term: 3, LastLogTerm: 3}, false},
	} {
		t.Run(name, func(t *testing.T) {
			answers := make(chan raft.RPCResponse, 1)
			m := &Transport{options: Options{Admission: isAdmitted}}
			refused := m.reject(raft.RPC{Command: c.command, RespChan: answers})
			if refused != c.refused {
				t.Fatalf("refused: %v", refused)
			}
			if refused {
				select {
				case resp := <-answers:
					if !errors.Is(resp.Error, errLaterTerm) {
						t.Errorf("the answer is %+v", resp)
					}
				case <-time.After(time.Minute):
					t.Error("no answer")
				}
			}
		})
	}
}

// Entries that are not in the message must not count as delivered.
func TestMessageOfLargeEntriesIsShortened(t *testing.T) {
	terms, err := NewTerms(raft.NewInmemStore())
	if err != nil {
		t.Fatal(err)
	}
	m := &Transport{Network: &outbox{}, options: Options{Terms: terms}}
	pipe, err := m.AppendEntriesPipeline("n1", "n1@")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ size, count, sent int }{
		"small ones":            {1000, 64, 64},
		"up to the limit":       {messageBytes / 4, 4, 4},
		"beyond the limit":      {messageBytes / 4, 64, 4},
		"each beyond the limit": {messageBytes + 1, 64, 1},
		"none":                  {0, 0, 0},
	} {
		request := func() *raft.AppendEntriesRequest {
			req := &raft.AppendEntriesRequest{}
			for range c.count {
				req.Entries = append(req.Entries, &raft.Log{Data: make([]byte, c.size)})
			}
			return req
		}
		alone, piped := request(), request()
		if err := m.AppendEntries("n1", "n1@", alone, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := pipe.AppendEntries(piped, nil); err != nil {
			t.Fatal(err)
		}
		if len(alone.Entries) != c.sent || len(piped.Entries) != c.sent {
			t.Errorf("%s: %d and %d entries are sent, want %d", name, len(alone.Entries), len(piped.Entries), c.sent)
		}
	}
}
