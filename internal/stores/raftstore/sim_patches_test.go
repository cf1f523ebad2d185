package raftstore

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/stores/raftstore/raftfix"
	"holdfast/internal/test/raftsim"
)

// Each scenario triggers a fault of hashicorp/raft v1.7.3. The simulation must find it in nodes without the patch, and nothing in
// nodes with the patch.
func TestSimulationFindsMissingPatches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		patch patch
		size  int
		play  func(*world)
	}{
		{"commit of entries that were not compared", commitPatch, 3, returnBesideFirstWrite},
		{"entries from a deposed leader", deposedPatch, 5, sendAfterDeposition},
		{"torn vote", tornVotePatch, 3, crashInVote},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, without := range []patch{noPatch, c.patch} {
				inVirtualTime(t, func(t *testing.T) {
					w := newWorld(t, 1, c.size, false, func(w *world) {
						w.without, w.snapshotEvery, w.network.FailFast = without, 1<<16, true
					})
					c.play(w)
					w.mu.Lock()
					problems := strings.Join(w.problems, "\n")
					w.problems = nil
					w.mu.Unlock()
					w.end()
					if found := problems != ""; found != (without == c.patch) {
						t.Errorf("patched: %v; the simulation found %q", without == noPatch, problems)
					}
				})
			}
		})
	}
}

// returnBesideFirstWrite partitions a leader that has an unreplicated entry, and reconnects it when
// the next leader has committed its first entry.
func returnBesideFirstWrite(w *world) {
	old := w.levelLeader()
	bringBack := w.cut(func(from, to int) bool { return from == old.index || to == old.index })
	last := old.lastEntry()
	old.write("one", "invoice")
	w.eventually("the entry is written", func() bool { return old.lastEntry() > last })
	for _, n := range w.nodes {
		n.onDisk(func(d *raftsim.Disk) { d.LogDelay = time.Second }, nil)
	}
	w.eventually("another node is elected", func() bool { return w.elected(old) != nil })
	next := w.elected(old)
	for _, n := range w.nodes {
		if n != next {
			n.onDisk(func(d *raftsim.Disk) { d.LogDelay = 0 }, nil)
		}
	}
	for next.running().raft.CommitIndex() <= last {
		time.Sleep(time.Millisecond)
	}
	next.onDisk(func(d *raftsim.Disk) { d.LogDelay = 0 }, nil)
	bringBack()
	next.write("two", "invoice")
	w.eventually("the old leader catches up", func() bool {
		return old.running().raft.AppliedIndex() == next.running().raft.AppliedIndex()
	})
	time.Sleep(time.Second)
}

// sendAfterDeposition pauses a leader after it has read the first of two entries for a follower.
// During the pause, the next leader replaces the tail of its log. The follower has not heard from
// the new leader.
func sendAfterDeposition(w *world) {
	old := w.levelLeader()
	follower := w.nodes[(old.index+1)%w.size]
	far := func(i int) bool { return i != old.index && i != follower.index }
	last, term := old.lastEntry(), old.running().raft.CurrentTerm()
	heal := w.cut(func(from, to int) bool { return far(from) != far(to) })
	old.write("one", "invoice")
	w.eventually("the follower has the first entry", func() bool { return follower.lastEntry() == last+1 })

	held, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	hold := func(n *simNode, index uint64) {
		if n == old && index == last+1 && n.lastEntry() == last+2 {
			once.Do(func() { close(held) })
			<-release
		}
	}
	w.afterRead.Store(&hold)
	old.write("one", "other")
	<-held
	time.Sleep(10 * time.Millisecond) // for the goroutine that sends to the follower, if another one was paused
	w.afterRead.Store(nil)
	w.eventually("another node leads", func() bool { next := w.elected(old); return next != nil && next.running().leading.Load() })
	next := w.elected(old)
	next.write("two", "invoice")

	heal()
	heal = w.cut(func(from, to int) bool { return from == follower.index && far(to) || to == follower.index && far(from) })
	w.eventually("the old leader has the log of the next one", func() bool {
		var entry raft.Log
		return old.presentDisk().GetLog(last+2, &entry) == nil && entry.Term > term
	})
	close(release)
	time.Sleep(simElection / 3) // for the message
	next.keepDown(1)
	next.crash(0)
	heal()
	w.eventually("a third node leads", func() bool { return w.elected(next) != nil })
	w.eventually("the follower has applied both entries", func() bool { return follower.running().raft.AppliedIndex() > last+2 })
	third := w.elected(next)
	third.write("three", "another")
	w.eventually("all have applied that", func() bool { return follower.running().raft.AppliedIndex() == third.lastEntry() })
}

// crashInVote crashes a node between the two writes of a vote. The node voted for a candidate in an
// earlier term, and that candidate, which lacks committed entries, then requests the new vote.
func crashInVote(w *world) {
	candidate := w.levelLeader()
	var voter, leader *simNode
	for _, n := range w.nodes[:3] {
		if n == candidate {
			continue
		}
		votedFor, _ := n.presentDisk().Get(raftfix.KeyVoteCandidate)
		if voter == nil && string(votedFor) == string(peers.Address(candidate.id, candidate.address)) {
			voter = n
		} else {
			leader = n
		}
	}
	// The voter does not vote for the next leader.
	apart := func(n *simNode) func() {
		return w.cut(func(from, to int) bool { return from == n.index || to == n.index })
	}
	heal := apart(voter)
	candidate.handOver(leader)
	w.eventually("the next node leads", func() bool { return leader.running().leading.Load() })
	heal()
	w.levelLeader()

	heal = apart(candidate)
	last := leader.lastEntry()
	leader.write("one", "invoice")
	w.eventually("an entry is committed without the candidate", func() bool { return voter.running().raft.AppliedIndex() > last })
	l, off := voter.running(), make(chan struct{})
	voter.onDisk(func(d *raftsim.Disk) {
		d.PowerCut = &raftsim.PowerCut{VoteOnly: true, Written: true, Off: func() { l.disconnect(0); close(off) }}
	}, nil)
	leader.standForElection()
	<-off
	apart(leader)
	heal()
	voter.crash(0)
	voter.start()
	candidate.standForElection()
	w.eventually("a node leads", func() bool { return w.elected(leader) != nil })
	next := w.elected(leader)
	next.write("two", "invoice")
	w.eventually("both have applied that", func() bool {
		return voter.running().raft.AppliedIndex() == next.lastEntry() && candidate.running().raft.AppliedIndex() == next.lastEntry()
	})
}

// standForElection makes the node start an election immediately, as in a leadership transfer.
func (n *simNode) standForElection() {
	n.running().transport.Deliver(&raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.id), Addr: []byte(peers.Address(n.id, n.address)),
	}}, nil)
}

// levelLeader waits until all nodes have applied the same entries, and returns the leader.
func (w *world) levelLeader() *simNode {
	leader := w.leader()
	w.eventually("all nodes are level", func() bool {
		for _, n := range w.nodes[:w.size] {
			if l := n.running(); n.lastEntry() != leader.lastEntry() || l.raft.AppliedIndex() != leader.lastEntry() {
				return false
			}
		}
		return true
	})
	return leader
}

func (n *simNode) lastEntry() uint64 {
	last, _ := n.presentDisk().LastIndex()
	return last
}

func (n *simNode) presentDisk() *raftsim.Disk {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk
}

// write sends a lock request to the node without waiting for the response.
func (n *simNode) write(uid, key string) {
	l := n.running()
	n.world.stopping.Go(func() {
		l.propose(context.Background(), table.Command{Op: table.Lock, UID: uid, Keys: holdfast.Keys(key), Exp: time.Hour})
	})
}
