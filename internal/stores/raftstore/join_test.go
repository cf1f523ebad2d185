package raftstore

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/raftsim"
)

// leader waits for a leader, and returns it.
func (w *world) leader() *simNode {
	w.eventually("a leader", func() bool { return len(w.leaders()) > 0 })
	i := slices.IndexFunc(w.nodes, func(n *simNode) bool { l := n.running(); return l != nil && l.leading.Load() })
	return w.nodes[max(i, 0)]
}

// eventually waits until ok returns true, and fails the test after a timeout.
func (w *world) eventually(what string, ok func() bool) {
	w.t.Helper()
	for range 3000 {
		if ok() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	w.t.Error("timeout: " + what)
}

// end stops all nodes, and fails the test if the simulation has found a problem.
func (w *world) end() {
	w.t.Helper()
	for _, n := range w.nodes {
		n.stop(n.running())
	}
	w.stopping.Wait()
	for _, problem := range w.problems {
		w.t.Error(problem)
	}
}

// If the admission cannot be written, the node does not take part.
func TestAdmissionCountsOnceItIsOnDisk(t *testing.T) {
	dir := t.TempDir()
	s := &Store{options: Options{Dir: filepath.Join(dir, "gone")}, disk: new(disk.Disk)}
	s.members = membership{store: s, identity: &disk.Identity{Cluster: "c", ID: "a"}}
	if err := s.members.recordAdmission(7); err == nil {
		t.Error("an admission succeeds although it cannot be written")
	}
	if s.members.admitted.Load() || s.members.enableElections() {
		t.Error("the node takes part without an admission on disk")
	}
	s.options.Dir = dir
	if err := s.members.recordAdmission(7); err != nil || !s.members.admitted.Load() {
		t.Errorf("the admitted node may not take part: %v", err)
	}
	if err := s.members.recordAdmission(9); err != nil {
		t.Error(err)
	}
	if kept, err := disk.ReadIdentity(dir); err != nil || !kept.Admitted || kept.Since != 7 {
		t.Errorf("on disk: %+v, %v", kept, err)
	}
}

// An entry is on two of three disks, and one of the two is lost. With the vote of the node without a disk, the third node could
// lead without the entry.
func TestNodeThatLostItsDiskDoesNotVote(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		rng := rand.New(rand.NewPCG(1, 1))
		leader := w.leader()
		lost, behind := w.nodes[(leader.index+1)%3], w.nodes[(leader.index+2)%3]
		heal := w.cut(func(from, to int) bool { return from == behind.index || to == behind.index })
		floor := leader.running().engine.Version() + 1000
		if _, err := leader.running().propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: floor}); err != nil {
			t.Error(err)
		}
		leader.keepDown(1)
		leader.crash(0)
		lost.loseDisk(rng, false)
		heal()
		lost.keepDown(-1)
		lost.start()
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if leaders := w.leaders(); len(leaders) > 0 {
				t.Fatalf("the leaders are %v", leaders)
			}
		}
		if r := lost.running().handlePeerRequest(peers.Request{Op: peers.OpTerm}); r.Error == "" {
			t.Errorf("the node with an empty disk answers with the term %d", r.Term)
		}
		leader.keepDown(-1)
		leader.start()
		if got := w.leader().running().engine.Version(); got < floor {
			t.Errorf("version %d was granted, and the last version is now %d", floor, got)
		}
		w.eventually("the empty disk is refused", lost.takeRefused)
		w.end()
	})
}

// The node was removed before its log had any entry.
func TestRemovedNodeDoesNotRejoinByItself(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		w.spare.keepDown(-1)
		w.spare.start()
		w.eventually("it is taken in", func() bool { return w.spare.running().members.admitted.Load() })
		w.spare.keepDown(1)
		w.spare.crash(0)
		w.spare.disk = raftsim.NewDisk(rand.New(rand.NewPCG(1, 1))) // as if nothing had been written yet
		if err := leader.running().RemoveNode(context.Background(), w.spare.id); err != nil {
			t.Error(err)
		}
		w.spare.keepDown(-1)
		w.spare.start()
		w.eventually("it is refused", w.spare.takeRefused)
		if _, in := leader.running().members.member(w.spare.id); in {
			t.Error("the removed node is a member again")
		}
		w.end()
	})
}

// A removal that is not on a majority of disks yet may be lost.
func TestRemovalIsAnsweredOnceItIsCommitted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		gone := w.nodes[(leader.index+1)%3]
		heal := w.cut(func(from, to int) bool { return from == leader.index || to == leader.index })
		l := leader.running().asLeader()
		first := make(chan error, 1)
		go func() {
			free := l.s.members.lock()
			defer free()
			first <- membershipError(l.s.members.change(func() raft.IndexFuture { return l.s.raft.RemoveServer(raft.ServerID(gone.id), 0, changeTimeout) }))
		}()
		w.eventually("it is in the leader's log", func() bool { _, in := l.s.members.member(gone.id); return !in })
		for _, err := range []error{l.RemoveNode(context.Background(), gone.id), <-first} {
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
				t.Errorf("answer: %v", err)
			}
		}
		gone.setChanging(true) // the removal may still succeed
		heal()
		w.end()
	})
}

// The leader must not continue as if the change had taken effect.
func TestMemberChangeThatCannotBeWrittenHasNoEffect(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		other := w.nodes[(leader.index+1)%3]
		first := leader.running()
		room := leader.onDisk(func(d *raftsim.Disk) { d.Full = true }, func(d *raftsim.Disk) { d.Full = false })
		if err := first.asLeader().RemoveNode(context.Background(), other.id); err == nil {
			t.Error("a removal succeeds although it cannot be written")
		}
		w.eventually("the node is started again", func() bool { l := leader.running(); return l != nil && l != first })
		room()
		if _, in := leader.running().members.member(other.id); !in {
			t.Error("the removal has taken effect")
		}
		w.end()
	})
}

// A majority runs. One of its nodes was down when another one joined.
func TestNewMemberGetsVoteOfNodeThatWasAway(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		away, replaced := w.nodes[(leader.index+1)%3], w.nodes[(leader.index+2)%3]
		heal := w.cut(func(from, to int) bool { return from == away.index || to == away.index })
		w.join(w.spare)
		if err := leader.running().RemoveNode(context.Background(), replaced.id); err != nil {
			t.Error(err)
		}
		for _, n := range []*simNode{leader, replaced} {
			n.keepDown(1)
			n.crash(0)
		}
		heal()
		if got := w.leader(); got != w.spare {
			t.Errorf("%s leads", got.id)
		}
		w.end()
	})
}

// An admitted node does not know its earlier votes. Until its log has reached its admission, a candidate that does not know of
// its removal could count its vote.
func TestAdmittedNodeDoesNotVoteAtOnce(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 5, false)
		rng := rand.New(rand.NewPCG(1, 1))
		leader := w.leader()
		others := slices.DeleteFunc(slices.Clone(w.nodes[:5]), func(n *simNode) bool { return n == leader })
		follower, behind, lost := others[0], others[1], others[2:] // a node that joins asks the first one
		heal := w.cut(func(from, to int) bool { return from == behind.index || to == behind.index })
		l := leader.running()
		floor := l.engine.Version() + 1000
		if _, err := l.propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: floor}); err != nil {
			t.Error(err)
		}
		for _, n := range lost {
			if err := l.asLeader().RemoveNode(context.Background(), n.id); err != nil {
				t.Error(err)
			}
			n.loseDisk(rng, false)
		}
		for _, n := range lost {
			w.network.Change(func(link func(from, to int) *raftsim.Link) { link(leader.index, n.index).DropPayloads = true }) // n gets no entries yet
			n.keepDown(-1)
			n.start()
			w.eventually("it is taken in", func() bool { return n.running().members.admitted.Load() })
		}
		for _, n := range []*simNode{leader, follower} {
			n.keepDown(1)
			n.crash(0)
		}
		for _, n := range lost {
			if r := n.running().handlePeerRequest(peers.Request{Op: peers.OpTerm}); r.Error == "" {
				t.Errorf("%s answers with the term %d", n.id, r.Term)
			}
		}
		heal()
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if leaders := w.leaders(); len(leaders) > 0 {
				t.Errorf("%v leads with version %d, after version %d was granted", leaders, behind.running().engine.Version(), floor)
				break
			}
		}
		for _, n := range []*simNode{leader, follower} {
			n.keepDown(-1)
			n.start()
		}
		if got := w.leader().running().engine.Version(); got < floor {
			t.Errorf("version %d was granted, and the last version is now %d", floor, got)
		}
		w.end()
	})
}

// A node cannot take the address or the ID of another one.
func TestObjectionsToAdmission(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		other := w.nodes[(leader.index+1)%3]
		for _, c := range []struct {
			asks    peers.Request
			refusal string
		}{
			{peers.Request{ID: "new", Peer: other.address, EmptyDisk: true}, "has the address"},
			{peers.Request{ID: other.id, Peer: "elsewhere:7000"}, "it responds at"},
			{peers.Request{ID: "new", Peer: "elsewhere:7000"}, "was removed"},
			{peers.Request{ID: other.id, Peer: other.address, EmptyDisk: true}, "is empty"},
			{peers.Request{ID: "n e w", Peer: "elsewhere:7000", EmptyDisk: true}, "cannot be the ID"},
		} {
			if r := leader.running().members.admit(c.asks); r.Retry || !strings.Contains(r.Error, c.refusal) {
				t.Errorf("%+v: %+v", c.asks, r)
			}
		}
		w.end()
	})
}
