package raftstore

import (
	"context"
	"testing"
	"time"

	"holdfast/internal/locks/table"
	"holdfast/internal/test/raftsim"
)

// The disk is full when a snapshot of another node has arrived, and the log has to be cleared.
func TestNodeThatCouldNotClearItsLogRecovers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		leader := w.leader()
		late := w.nodes[(leader.index+1)%3]
		has := func(n *simNode) uint64 { return n.running().raft.AppliedIndex() }
		write := func() {
			if _, err := leader.running().propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: has(leader)}); err != nil {
				t.Error(err)
			}
		}
		level := func() bool { return has(late) == has(leader) }
		write()
		w.eventually("all are level", level)
		late.disk.Change(func(d *raftsim.Disk) { d.FailDeletes = true })
		heal := w.cut(func(from, to int) bool { return from == late.index || to == late.index })
		for range 40 {
			write()
		}
		if err := leader.running().raft.Snapshot().Error(); err != nil {
			t.Error(err)
		}
		heal()
		w.eventually("the snapshot is there", func() bool {
			newest, err := late.running().disk.NewestSnapshot()
			return err == nil && newest != nil
		})
		write()
		time.Sleep(time.Second)
		last, _ := late.disk.LastIndex()
		if newest, _ := late.running().disk.NewestSnapshot(); last == 0 || last >= newest.Index {
			t.Errorf("the log ends with entry %d, the snapshot with %d", last, newest.Index)
		}
		late.disk.Change(func(d *raftsim.Disk) { d.FailDeletes = false })
		w.eventually("it catches up", level)
		write()
		w.eventually("it keeps up", level)
		w.end()
	})
}

// A leader was disconnected with entries that only it has. Its disk is full when the next leader replaces them.
func TestNodeThatCouldNotReplaceEndOfLogRecovers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		old := w.leader()
		has := func(n *simNode) uint64 { return n.running().raft.AppliedIndex() }
		write := func(n *simNode) {
			if _, err := n.running().propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: 1}); err != nil {
				t.Error(err)
			}
		}
		write(old)
		heal := w.cut(func(from, to int) bool { return from == old.index || to == old.index })
		last, _ := old.disk.LastIndex()
		go old.running().propose(context.Background(), table.Command{Op: table.RaiseVersion, Floor: 2})
		w.eventually("its log goes on", func() bool { now, _ := old.disk.LastIndex(); return now > last })
		var leader *simNode
		w.eventually("another one leads", func() bool {
			for _, n := range w.nodes[:3] {
				if n != old && n.running().leading.Load() {
					leader = n
				}
			}
			return leader != nil
		})
		write(leader)
		old.disk.Change(func(d *raftsim.Disk) { d.FullAfterIndex = last })
		heal()
		w.eventually("the end of its log is dropped", func() bool { now, _ := old.disk.LastIndex(); return now == last })
		write(leader)
		time.Sleep(time.Second)
		old.disk.Change(func(d *raftsim.Disk) { d.FullAfterIndex = 0 })
		level := func() bool { return has(old) == has(leader) }
		w.eventually("it catches up", level)
		write(leader)
		w.eventually("it keeps up", level)
		w.end()
	})
}
