package raftstore

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"holdfast/internal/stores/raftstore/raftfix"
	"holdfast/internal/test/raftsim"
)

// simRaft wraps all of Raft's dependencies in one process of a node. On each call, the simulation
// can observe Raft and delay the calling goroutine, as a busy machine would.
type simRaft struct {
	node    *simNode
	process *process
	disk    *raftsim.Disk

	recorded uint64 // the last entry that record has seen; only used by the goroutine that applies entries

	mu  sync.Mutex
	rng *rand.Rand
}

// patch identifies a workaround for a bug in hashicorp/raft v1.7.3. The simulation can disable one
// patch to show that it detects the bug.
type patch int

const (
	noPatch       patch = iota
	commitPatch         // a follower commits only entries that the leader has compared
	deposedPatch        // a deposed leader sends no entries
	tornVotePatch       // a crash leaves a complete vote or none
)

// stalls holds the probability and maximum duration of the delays injected into Raft's calls.
type stalls struct {
	odds    float64
	longest time.Duration
}

const shortestStall = 100 * time.Microsecond

// wrap wraps the dependencies of raft.
func (s *simRaft) wrap(deps *raftDeps) {
	deps.fsm = simFSM{deps.fsm, s}
	deps.logs = simLog{deps.logs, s}
	deps.stable = simStable{deps.stable, s}
	deps.snapshots = simSnapshots{deps.snapshots, s}
	if s.node.world.spare != nil { // otherwise a single node without a network
		deps.transport = newSimSender(deps.transport.(raftfix.Network), s)
	}
}

func (s *simRaft) over() bool {
	select {
	case <-s.process.over:
		return true
	default:
		return false
	}
}

// stall sometimes delays the calling goroutine, and blocks it while the process is paused. The caller must not hold a mutex,
// which would stop virtual time.
func (s *simRaft) stall() {
	if s.over() {
		return
	}
	if often := s.node.world.stalls.Load(); often != nil {
		s.mu.Lock()
		var wait time.Duration
		if s.rng.Float64() < often.odds {
			wait = raftsim.RandomDuration(s.rng, shortestStall, often.longest)
		}
		s.mu.Unlock()
		time.Sleep(wait)
	}
	s.node.world.network.AwaitRunning(s.node.index)
}

// simFSM wraps the state machine, and compares the entries that the nodes apply.
type simFSM struct {
	raft.FSM
	*simRaft
}

func (f simFSM) Apply(entry *raft.Log) any {
	f.stall()
	f.record(entry)
	defer f.checkLevel()
	return f.FSM.Apply(entry)
}

// record records entry and the entries before it, because Raft passes only command entries to the
// state machine.
func (f simFSM) record(entry *raft.Log) {
	if f.over() {
		return // the entries that this process still applies may have been lost with its disk
	}
	oldest, _ := f.disk.FirstIndex()
	for index := max(f.recorded+1, oldest); index < entry.Index; index++ {
		before := new(raft.Log)
		if f.disk.GetLog(index, before) == nil {
			f.node.world.recordApplied(f.node, before)
		}
	}
	f.node.world.recordApplied(f.node, entry)
	f.recorded = entry.Index
}

func (f simFSM) Restore(from io.ReadCloser) error {
	f.node.world.count("snapshot restored")
	f.stall()
	defer f.checkLevel()
	return f.FSM.Restore(from)
}

// appliedEntry is an entry of the log, and the node that applied it first.
type appliedEntry struct {
	*raft.Log
	node string
}

// recordApplied compares an entry that a node applies with the one that another node
// applied at its index.
func (w *world) recordApplied(n *simNode, entry *raft.Log) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first, ok := w.applied[entry.Index]
	if !ok {
		w.applied[entry.Index] = appliedEntry{entry, n.id}
		return
	}
	if first.Term != entry.Term || first.Type != entry.Type || !bytes.Equal(first.Data, entry.Data) {
		w.problems = append(w.problems, fmt.Sprintf("%s has applied entry %d of term %d (%v), and %s that of term %d (%v)",
			first.node, entry.Index, first.Term, first.Type, n.id, entry.Term, entry.Type))
	}
}

// recordLeader checks that a term has one leader.
func (w *world) recordLeader(n *simNode, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if other, ok := w.leaderOf[term]; ok && other != n.id {
		w.problems = append(w.problems, fmt.Sprintf("%s and %s both lead in term %d", other, n.id, term))
	}
	w.leaderOf[term] = n.id
}

// simLog wraps the log and its cache.
type simLog struct {
	raft.LogStore
	*simRaft
}

// IsMonotonic tells raft that the log has no gaps.
func (l simLog) IsMonotonic() bool { return true }

func (l simLog) GetLog(index uint64, entry *raft.Log) error {
	l.stall()
	err := l.LogStore.GetLog(index, entry)
	if hold := l.node.world.afterRead.Load(); hold != nil {
		(*hold)(l.node, index)
	}
	return err
}

func (l simLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l simLog) StoreLogs(entries []*raft.Log) error {
	l.stall()
	defer l.stall()
	return l.LogStore.StoreLogs(entries)
}

func (l simLog) DeleteRange(first, last uint64) error {
	l.stall()
	defer l.stall()
	return l.LogStore.DeleteRange(first, last)
}

// simStable wraps the stable store, which has the term and the vote.
type simStable struct {
	raft.StableStore
	*simRaft
}

func (s simStable) Set(key, value []byte) error {
	defer s.stall()
	if s.node.world.without == tornVotePatch && raftsim.IsVote(key) {
		return s.disk.Set(key, value)
	}
	return s.StableStore.Set(key, value)
}

func (s simStable) SetUint64(key []byte, value uint64) error {
	defer s.stall()
	if s.node.world.without == tornVotePatch && raftsim.IsVote(key) {
		return s.disk.SetUint64(key, value)
	}
	return s.StableStore.SetUint64(key, value)
}

// simSnapshots wraps the snapshot store.
type simSnapshots struct {
	raft.SnapshotStore
	*simRaft
}

func (s simSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, network raft.Transport) (raft.SnapshotSink, error) {
	s.stall()
	return s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, network)
}

func (s simSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.stall()
	if s.process.failOpen.Swap(false) {
		s.node.world.count("snapshot not opened")
		return nil, nil, syscall.EMFILE
	}
	return s.SnapshotStore.Open(id)
}

// simSender wraps the network of raft.
type simSender struct {
	raftfix.Network
	*simRaft
	received <-chan raft.RPC
}

func newSimSender(t raftfix.Network, s *simRaft) *simSender {
	sender := &simSender{t, s, t.Consumer()}
	if without := s.node.world.without; without == commitPatch || without == deposedPatch {
		sender.received = sender.unpatched(without)
	}
	return sender
}

func (t *simSender) Consumer() <-chan raft.RPC { return t.received }

// unpatched returns Raft's incoming messages with one raftfix workaround disabled.
func (t *simSender) unpatched(without patch) <-chan raft.RPC {
	network, patched, received := t.process.transport, t.Network.Consumer(), make(chan raft.RPC)
	deposed := make(chan raft.RPC)
	if without == deposedPatch {
		network.Divert(func(command any) chan<- raft.RPC {
			if raftfix.HasLaterTerm(command) {
				return deposed
			}
			return nil
		})
	}
	go func() {
		for {
			var rpc raft.RPC
			select {
			case rpc = <-patched:
				if sent, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && without == commitPatch && sent.PrevLogEntry > 0 {
					original := *sent
					original.LeaderCommitIndex = network.SentCommit(rpc.RespChan)
					rpc.Command = &original
				}
			case rpc = <-deposed:
			case <-network.Closed():
				return
			}
			select {
			case received <- rpc:
			case <-network.Closed():
				return
			}
		}
	}()
	return received
}

// Raft calls EncodePeer when it has chosen the last entry to send to a follower, but has not yet read the commit index and the
// entries.
func (t *simSender) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	t.stall()
	return t.Network.EncodePeer(id, address)
}

func (t *simSender) AppendEntries(id raft.ServerID, at raft.ServerAddress, sent *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	t.stall()
	if !t.over() {
		t.node.world.recordLeader(t.node, sent.Term)
	}
	if t.node.world.without == deposedPatch {
		return t.process.transport.AppendEntries(id, at, sent, answer)
	}
	return t.Network.AppendEntries(id, at, sent, answer)
}

func (t *simSender) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	if t.node.world.without == deposedPatch {
		p, err := t.process.transport.AppendEntriesPipeline(id, at)
		return raftfix.Pipeline{AppendPipeline: p}, err
	}
	return t.Network.AppendEntriesPipeline(id, at)
}
