package raftstore

import (
	"context"
	"testing"
	"time"
)

// The leadership must go to a node that runs, whichever of the others is down.
func TestLeadershipIsTransferredToNodeThatRuns(t *testing.T) {
	for away := range 2 {
		inVirtualTime(t, func(t *testing.T) {
			w := newWorld(t, 1, 3, false)
			leader := w.leader()
			time.Sleep(time.Second) // until all nodes have all entries, and raft has no preference
			gone := w.nodes[(leader.index+1+away)%3]
			gone.keepDown(1)
			gone.crash(0)
			l := leader.running()
			if err := l.asLeader().StepDown(context.Background()); err != nil {
				t.Error(err)
			}
			w.eventually("another one leads", func() bool { return w.leader() != leader })
			w.end()
		})
	}
}

// Waiting for an unresponsive node uses up only part of the transfer's timeout, however long the
// election timeout is.
func TestLeadershipIsTransferredWhileOneNodeIsSilent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		time.Sleep(time.Second) // until all nodes have all entries
		gone := w.nodes[(leader.index+1)%3]
		w.cut(func(from, to int) bool { return from == gone.index || to == gone.index })
		l := leader.running()
		l.options.Node.ElectionTimeout = 2 * l.options.Timeout
		if err := l.asLeader().StepDown(context.Background()); err != nil {
			t.Error(err)
		}
		w.eventually("another one leads", func() bool { return w.leader() != leader })
		w.end()
	})
}

// The others need not wait for the election timeout.
func TestStopTransfersLeadership(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		old := w.leader()
		old.running().Stop()
		time.Sleep(simElection * 9 / 10)
		if leaders := w.leaders(); len(leaders) != 1 || leaders[0] == old.id {
			t.Errorf("%s has stopped, and the leaders are %q", old.id, leaders)
		}
		w.end()
	})
}
