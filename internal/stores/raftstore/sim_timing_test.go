package raftstore

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/raftsim"
)

// These faults cause harm only at the right moment: around an election, between two writes, or while a message is in flight.

// slowDisk delays either all writes or only log writes, by up to several seconds.
func slowDisk(w *world, rng *rand.Rand) func() {
	slowest := raftsim.RandomDuration(rng, 20*time.Millisecond, 4*time.Second)
	nodes := []*simNode{w.pick(rng)}
	if rng.IntN(4) == 0 {
		nodes = w.nodes
	}
	slow, usual := func(d *raftsim.Disk) { d.LogDelay = slowest }, func(d *raftsim.Disk) { d.LogDelay = 0 }
	if rng.IntN(2) == 0 {
		slow, usual = func(d *raftsim.Disk) { d.MaxWrite = slowest }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite }
	}
	var undo []func()
	for _, n := range nodes {
		undo = append(undo, n.onDisk(slow, usual))
	}
	return func() {
		for _, u := range undo {
			u()
		}
		time.Sleep(slowest) // for the writes that have begun
	}
}

// crashAtWrite ends a process between two writes, or in the middle of one.
func crashAtWrite(w *world, rng *rand.Rand) func() {
	return w.crashAtWrite(w.pick(rng), rng, false)
}

// crashAtVote crashes the leader, and then the others during their votes.
func crashAtVote(w *world, rng *rand.Rand) func() {
	leader := w.elected()
	if leader == nil {
		return func() {}
	}
	restart := []func(){w.crash(rng, leader)}
	voters := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n == leader })
	for _, n := range voters[:1+rng.IntN(len(voters))] {
		restart = append(restart, w.crashAtWrite(n, rng, true))
	}
	return func() {
		var started sync.WaitGroup // a node that joins needs the others
		for _, f := range restart {
			started.Go(f)
		}
		started.Wait()
	}
}

func (w *world) crashAtWrite(n *simNode, rng *rand.Rand, voteOnly bool) func() {
	heardAfter := raftsim.RandomDuration(rng, time.Millisecond, time.Second)
	off := make(chan struct{})
	l := n.running()
	if l == nil {
		return func() {}
	}
	after, written := rng.IntN(8), rng.IntN(2) == 0
	if voteOnly {
		after = rng.IntN(2)
	}
	n.onDisk(func(d *raftsim.Disk) {
		d.PowerCut = &raftsim.PowerCut{After: after, VoteOnly: voteOnly, Written: written, Off: func() {
			l.disconnect(heardAfter)
			close(off)
		}}
	}, nil)
	select {
	case <-off:
		w.count("crash in a write")
	case <-l.over:
	case <-time.After(time.Second): // the node does not write
	}
	n.keepDown(1)
	n.crash(heardAfter)
	return func() { n.keepDown(-1); n.start() }
}

// returnOfLeader partitions the leader while it has unreplicated entries, and reconnects it around
// the time of the next leader's first entry, whose write may be slow.
func returnOfLeader(w *world, rng *rand.Rand) func() {
	old := w.elected()
	if old == nil || !w.returning.CompareAndSwap(false, true) {
		return func() {}
	}
	defer w.returning.Store(false)
	crash := rng.IntN(4) == 0
	bringBack := w.cut(func(from, to int) bool { return from == old.index || to == old.index })
	for range rng.IntN(4) {
		old.proposeNothing()
	}
	if crash {
		time.Sleep(raftsim.RandomDuration(rng, time.Millisecond, 20*time.Millisecond))
		bringBack()
		bringBack = w.crash(rng, old)
	}
	slowest := choose(rng, 0, raftsim.RandomDuration(rng, 50*time.Millisecond, time.Second), time.Second, 2*time.Second)
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n == old })
	slowLog := func(nodes []*simNode, by time.Duration) {
		for _, n := range nodes {
			n.onDisk(func(d *raftsim.Disk) { d.LogDelay = by }, nil)
		}
	}
	slowLog(others, slowest)
	w.awaitElection(old)
	if next := w.elected(old); next != nil && rng.IntN(4) > 0 { // only its disk is slow
		slowLog(slices.DeleteFunc(slices.Clone(others), func(n *simNode) bool { return n == next }), 0)
	}
	if next := w.elected(old); next != nil && rng.IntN(2) == 0 {
		next.awaitCommit(3 * time.Second)
	} else {
		time.Sleep(time.Duration(rng.Int64N(int64(2*slowest + 10*time.Millisecond))))
	}
	bringBack()
	time.Sleep(slowest)
	slowLog(others, 0)
	return func() { time.Sleep(slowest) } // for the writes that have begun
}

// awaitCommit waits until a leader that has just been elected has committed an entry.
func (n *simNode) awaitCommit(most time.Duration) {
	l := n.running()
	if l == nil {
		return
	}
	before := l.raft.CommitIndex()
	for range most / time.Millisecond {
		if l.raft.CommitIndex() > before {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// proposeNothing makes a node write an entry that changes nothing, if it can.
func (n *simNode) proposeNothing() {
	l := n.running()
	if l == nil {
		return
	}
	n.world.stopping.Go(func() { l.propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: 1}) })
}

// returnInSteps partitions the leader and another node. The leader reconnects first, so the other
// node may miss two elections.
func returnInSteps(w *world, rng *rand.Rand) func() {
	old := w.elected()
	if old == nil || w.size < 5 {
		return func() {}
	}
	friend := w.nodes[(old.index+1+rng.IntN(w.size-1))%w.size]
	apart := func(n *simNode) func() {
		together := func(i int) bool { return i == old.index || i == friend.index }
		return w.cut(func(from, to int) bool { return from == n.index && !together(to) || to == n.index && !together(from) })
	}
	bringBack, bringFriendBack := apart(old), apart(friend)
	w.awaitElection(old, friend)
	bringBack()
	time.Sleep(raftsim.RandomDuration(rng, 10*time.Millisecond, time.Second))
	if next := w.elected(); next != nil && rng.IntN(2) == 0 {
		next.handOver(friend)
		time.Sleep(raftsim.RandomDuration(rng, 10*time.Millisecond, time.Second))
	}
	return bringFriendBack
}

// elected returns a node that Raft considers the leader, even if it is not serving yet. It returns
// nil if there is none, or if the world is a single node.
func (w *world) elected(except ...*simNode) *simNode {
	if w.spare == nil {
		return nil
	}
	for _, n := range w.nodes {
		if l := n.running(); l != nil && l.raft.State() == raft.Leader && !slices.Contains(except, n) {
			return n
		}
	}
	return nil
}

// handOver starts a leadership transfer without waiting for it.
func (n *simNode) handOver(to *simNode) {
	if l := n.running(); l != nil {
		l.raft.LeadershipTransferToServer(raft.ServerID(to.id), peers.Address(to.id, to.address))
	}
}

// awaitElection waits, with a timeout, for a leader that is not in except.
func (w *world) awaitElection(except ...*simNode) {
	for range 2000 {
		if w.elected(except...) != nil {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func pauseProcess(w *world, rng *rand.Rand) func() {
	until := time.Now().Add(raftsim.RandomDuration(rng, 10*time.Millisecond, 3*time.Second))
	w.network.Pause(w.pick(rng).index, until)
	return func() { time.Sleep(time.Until(until)) }
}

func lateMessages(w *world, rng *rand.Rand) func() {
	late, latest := rng.Float64()/3, raftsim.RandomDuration(rng, 20*time.Millisecond, 3*time.Second)
	undo := w.changeLinks(func(l *raftsim.Link) { l.Late, l.MaxLate = late, latest }, func(l *raftsim.Link) { l.Late = 0 })
	return func() {
		undo()
		time.Sleep(latest)
	}
}

// heartbeatsOnly drops every message from a node that carries entries or a snapshot.
func heartbeatsOnly(w *world, rng *rand.Rand) func() {
	n := w.pick(rng).index
	change := func(short bool) {
		w.network.Change(func(link func(from, to int) *raftsim.Link) {
			for to := range w.nodes {
				link(n, to).DropPayloads = short
			}
		})
	}
	change(true)
	return func() { change(false) }
}

// outdated partitions a node until the others have compacted entries that it lacks. The node then
// receives a snapshot, which it may fail to open once.
func outdated(w *world, rng *rand.Rand) func() {
	leader := w.elected()
	if leader == nil || w.size < 3 || w.snapshotEvery > 64 {
		return func() {}
	}
	n := w.nodes[(leader.index+1+rng.IntN(w.size-1))%w.size]
	bringBack := w.cut(func(from, to int) bool { return from == n.index || to == n.index })
	for range w.snapshotEvery / 2 { // a snapshot leaves half of them in the log
		leader.proposeNothing()
		time.Sleep(5 * time.Millisecond) // so that they are not written as one entry
	}
	for _, other := range w.nodes {
		if l := other.running(); l != nil && other != n {
			l.raft.Snapshot().Error()
		}
	}
	if l := n.running(); l != nil {
		l.failOpen.Store(rng.IntN(2) == 0)
	}
	return bringBack
}

func manyHandOvers(w *world, rng *rand.Rand) func() {
	for range 1 + rng.IntN(8) {
		to := w.nodes[rng.IntN(w.size)]
		if leader := w.elected(to); leader != nil {
			leader.handOver(to)
		}
		time.Sleep(raftsim.RandomDuration(rng, time.Millisecond, 500*time.Millisecond))
	}
	return func() {}
}
