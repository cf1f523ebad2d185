package raftfix

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
)

// A node that crashes while it writes its vote must not vote later for a candidate with a shorter log.
func TestCrashDuringVoteLeavesWholeVoteOrNone(t *testing.T) {
	const self, candidate, other = "self", "candidate", "other"
	for writes := range 3 { // the number of writes before the crash
		t.Run(fmt.Sprintf("after %d writes", writes), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				store := raft.NewInmemStore()
				config := raft.DefaultConfig()
				config.LocalID, config.LogLevel = self, "OFF"
				config.HeartbeatTimeout, config.ElectionTimeout = time.Hour, time.Hour
				_, transport := raft.NewInmemTransport(self)
				members := raft.Configuration{Servers: []raft.Server{{ID: self, Address: self}, {ID: candidate, Address: candidate}, {ID: other, Address: other}}}
				if err := raft.BootstrapCluster(config, store, store, raft.NewInmemSnapshotStore(), transport, members); err != nil {
					t.Fatal(err)
				}
				for i := uint64(2); i <= 10; i++ {
					store.StoreLog(&raft.Log{Index: i, Term: 4, Type: raft.LogNoop})
				}
				vote := func(s raft.StableStore, term uint64, candidate string) error { // as raft does
					if err := s.SetUint64(KeyVoteTerm, term); err != nil {
						return err
					}
					return s.Set(KeyVoteCandidate, []byte(candidate))
				}
				if err := vote(&stableStore{StableStore: store, closing: t.Context()}, 3, candidate); err != nil {
					t.Fatal(err)
				}
				store.SetUint64(KeyCurrentTerm, 5)
				vote(&stableStore{StableStore: &crashingStore{store, writes}, closing: t.Context()}, 5, other)

				node, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { node.Shutdown().Error() }()
				_, from := raft.NewInmemTransport(candidate)
				from.Connect(self, transport)
				var resp raft.RequestVoteResponse
				err = from.RequestVote(self, self, &raft.RequestVoteRequest{
					RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte(candidate), Addr: []byte(candidate)},
					Term:      5, LastLogIndex: 1, LastLogTerm: 1,
				}, &resp)
				if err != nil || resp.Granted {
					t.Errorf("a candidate with a shorter log gets %+v, %v", resp, err)
				}
			})
		})
	}
}

// crashingStore accepts some writes, and fails all later ones.
type crashingStore struct {
	raft.StableStore
	left int
}

var errCrashed = errors.New("the process has crashed")

func (c *crashingStore) Set(key, value []byte) error {
	if c.left--; c.left < 0 {
		return errCrashed
	}
	return c.StableStore.Set(key, value)
}

func (c *crashingStore) SetUint64(key []byte, value uint64) error {
	if c.left--; c.left < 0 {
		return errCrashed
	}
	return c.StableStore.SetUint64(key, value)
}
