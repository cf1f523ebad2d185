package raftstore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/peers"
	"holdfast/internal/test/raftsim"
)

// A node that returns under its old ID with an empty disk gets the log from the beginning. Early entries say that it is a voter,
// perhaps the only one. It must not elect itself because of them, and becomes a voter only when it has the rest of the log.
func TestNodeIgnoresThatItWasAVoterBefore(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*world, *simNode){
		"and gets no further": func(*world, *simNode) {},
		"and is cut off": func(w *world, n *simNode) {
			heal := w.cut(func(from, to int) bool { return from == n.index || to == n.index })
			stands := func() bool { return n.running().raft.State() != raft.Follower }
			for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
				if stands() {
					w.t.Error("the node stands for election")
					break
				}
			}
			heal()
		},
		"and is killed": func(_ *world, n *simNode) {
			n.crash(0)
			n.start()
		},
		"and is moved": func(_ *world, n *simNode) {
			n.crash(0)
			n.address = fmt.Sprintf("n%d:7001", n.index)
			n.start()
			if n.votes() {
				n.world.t.Error("the moved node believes that it is a voter at its new address")
			}
		},
	} {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, of %d", name, size), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					w := newWorld(t, 1, size, false)
					again, readOn := w.readPast()
					interrupt(w, again)
					time.Sleep(time.Second)
					if w.votes(again) {
						t.Error("the node is a voter too early")
					}
					readOn()
					w.eventually("it gets its vote", func() bool { return w.votes(again) })
					w.end()
				})
			})
		}
	}
}

// readPast removes a node and restarts it with an empty disk. The node receives the log up to an
// old entry that lists it as a voter, and receives the rest only after readOn is called.
func (w *world) readPast() (again *simNode, readOn func()) {
	rng := rand.New(rand.NewPCG(1, 1))
	again = w.leader()
	last := uint64(0)
	for last < 100 { // more than one message has
		if _, err := again.running().propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: 1}); err != nil {
			w.t.Error(err)
		}
		last = again.running().raft.LastIndex()
	}
	w.join(w.spare)
	w.remove(again, rng)
	again.loseDisk(rng, false)
	readOn = again.onDisk(func(d *raftsim.Disk) { d.FullAfterIndex = last }, func(d *raftsim.Disk) { d.FullAfterIndex = 0 })
	again.keepDown(-1)
	again.start()
	w.eventually("it reads that it was a voter", again.votes)
	return again, readOn
}

// votes reports whether the node is a voter, according to its own log.
func (n *simNode) votes() bool {
	l := n.running()
	return l != nil && l.members.isVoter()
}

// votes reports whether a node is a voter, according to the leader.
func (w *world) votes(n *simNode) bool {
	return slices.Contains(w.leader().running().members.servers(), raft.Server{ID: raft.ServerID(n.id), Address: peers.Address(n.id, n.address)})
}

// A node that is removed before its log has reached its admission must still learn of the removal, even if the leader that
// admitted it no longer leads.
func TestNodeIsRemovedWhileItReadsTheLog(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		again, _ := w.readPast()
		leader := w.leader()
		heal := w.cut(func(from, to int) bool { return from == again.index || to == again.index })
		leader.keepDown(1)
		leader.crash(0)
		w.eventually("another one leads", func() bool { return len(w.leaders()) > 0 })
		if err := w.leader().running().RemoveNode(context.Background(), again.id); err != nil {
			t.Error(err)
		}
		leader.keepDown(-1)
		leader.start()
		time.Sleep(2 * raftsim.MessageTimeout) // so that the new leader no longer sends to the node
		heal()
		w.eventually("it is told", again.takeRefused)
		w.end()
	})
}

// A node's log may list the node as a voter although the promotion is never committed. The node
// must then send another join request.
func TestNodeWhoseVoteWasNotCommittedJoinsAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		a, b := w.nodes[(leader.index+1)%3], w.nodes[(leader.index+2)%3]
		w.spare.keepDown(-1)
		w.spare.start()
		w.eventually("it is taken in", func() bool { return w.spare.running().members.admitted.Load() })
		var room []func()
		for _, n := range []*simNode{a, b} {
			room = append(room, n.onDisk(func(d *raftsim.Disk) { d.Full = true }, func(d *raftsim.Disk) { d.Full = false }))
		}
		w.eventually("it reads that it has its vote", w.spare.votes)
		heal := w.cut(func(from, to int) bool { return from == w.spare.index || to == w.spare.index })
		leader.keepDown(1)
		leader.crash(0)
		for _, give := range room {
			give()
		}
		w.eventually("one leads who knows nothing of it", func() bool { return w.leader() != leader && !w.votes(w.spare) })
		heal()
		w.eventually("it gets its vote", func() bool { return w.votes(w.spare) })
		leader.keepDown(-1)
		leader.start()
		w.end()
	})
}
