package raftstore

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/test/raftsim"
)

// A rolling update stops the next node when this one is ready. A node that only knows the leader is not ready: it still copies
// the state.
func TestNodeIsReadyOnceItHasCaughtUp(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name   string
		choose func(w *world, leader *simNode) *simNode
	}{
		{"a node that returns", func(w *world, leader *simNode) *simNode { return w.nodes[(leader.index+1)%3] }},
		{"a node that joins", func(w *world, _ *simNode) *simNode { return w.spare }},
	} {
		t.Run(test.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newWorld(t, 1, 3, false)
				leader := w.leader()
				late := test.choose(w, leader)
				back := func() { late.keepDown(-1); late.start() } // the spare node is down
				if late != w.spare {
					back = takeDown(late)
				}
				for i := range 400 {
					if _, err := leader.running().propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: uint64(i)}); err != nil {
						t.Fatal(err)
					}
				}
				committed := leader.running().raft.CommitIndex()
				fast := late.onDisk(func(d *raftsim.Disk) { d.MaxWrite = 2 * time.Second }, func(d *raftsim.Disk) { d.MaxWrite = raftsim.DefaultMaxWrite })
				back()
				w.eventually("it knows the leader", func() bool { return late.running().CanServe(context.Background()) == nil })
				w.eventually("it is ready", func() bool { return late.running().Ready(context.Background()) == nil })
				if applied := late.running().raft.AppliedIndex(); applied < committed {
					t.Errorf("the node is ready with %d of %d entries", applied, committed)
				}
				if me, _ := late.running().members.member(late.id); me.Suffrage != raft.Voter {
					t.Error("the node is ready, but not a voter")
				}
				fast()
				w.end()
			})
		})
	}
}
