package raftstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/raftsim"
)

func makeReadOnly(d *raftsim.Disk) { d.ReadOnly = true }
func repairDisk(d *raftsim.Disk)   { d.ReadOnly, d.Full, d.LogDelay = false, false, 0 }

// withReadyCluster runs test on three ready nodes in virtual time.
func withReadyCluster(t *testing.T, test func(t *testing.T, w *world, leader, follower, other *simNode)) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		defer w.end()
		leader := w.leader()
		var followers []*simNode
		for _, n := range w.nodes[:3] {
			n.awaitReady()
			if n != leader {
				followers = append(followers, n)
			}
		}
		test(t, w, leader, followers[0], followers[1])
	})
}

func (n *simNode) awaitReady() {
	n.world.eventually(n.id+" is ready", func() bool { return n.running().Ready(n.world.t.Context()) == nil })
}

func (n *simNode) writeEntry() {
	if _, err := n.running().propose(n.world.t.Context(), table.Command{Op: table.RaiseVersion, Floor: 1}); err != nil {
		n.world.t.Error(err)
	}
}

// problemOf returns the problem that n lists for another node.
func (n *simNode) problemOf(other *simNode) string {
	cluster, err := n.running().Cluster(n.world.t.Context())
	if err != nil {
		n.world.t.Fatal(err)
	}
	return cluster.Nodes[other.index].Problem
}

func TestFollowerReportsAFailedDiskUntilItIsRepaired(t *testing.T) {
	hang := func(d *raftsim.Disk) { d.LogDelay = 20 * time.Second }
	for name, test := range map[string]struct {
		fault func(*raftsim.Disk)
		idle  bool
		want  string
	}{
		"full":               {func(d *raftsim.Disk) { d.Full = true }, false, "no space left"},
		"read-only":          {makeReadOnly, false, "read-only"},
		"read-only and idle": {makeReadOnly, true, "read-only"},
		"hung":               {hang, false, "has not finished a write"},
		"hung and idle":      {hang, true, "has not finished a write"},
	} {
		t.Run(name, func(t *testing.T) {
			withReadyCluster(t, func(t *testing.T, w *world, leader, follower, _ *simNode) {
				repair := follower.onDisk(test.fault, repairDisk)
				if test.idle {
					time.Sleep(2 * diskProbeInterval)
				} else {
					leader.writeEntry()
				}
				for range 3 { // an alert fires only if the report is continuous
					time.Sleep(3 * simPatience)
					if err := follower.running().Ready(t.Context()); !strings.Contains(fmt.Sprint(err), test.want) {
						t.Errorf("Ready returned %v, want %q", err, test.want)
					}
					if got := leader.problemOf(follower); !strings.Contains(got, test.want) {
						t.Errorf("the leader lists the problem %q, want %q", got, test.want)
					}
				}
				repair()
				follower.awaitReady()
				if got := leader.problemOf(follower); got != "" {
					t.Errorf("after the repair, the leader lists the problem %q, want none", got)
				}
			})
		})
	}
}

// No log write follows the failed one, because the snapshot contains all entries.
func TestRepairedFollowerIsReadyAfterASnapshot(t *testing.T) {
	withReadyCluster(t, func(t *testing.T, w *world, leader, follower, _ *simNode) {
		repair := follower.onDisk(makeReadOnly, repairDisk)
		for range 40 {
			leader.writeEntry()
		}
		if err := leader.running().raft.Snapshot().Error(); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		repair()
		follower.awaitReady()
	})
}

func TestSlowFollowerStaysReady(t *testing.T) {
	withReadyCluster(t, func(t *testing.T, w *world, leader, follower, _ *simNode) {
		defer follower.onDisk(func(d *raftsim.Disk) { d.LogDelay = simPatience }, repairDisk)()
		for i := range 200 {
			if i < 50 { // the cluster is idle afterwards
				leader.writeEntry()
			}
			time.Sleep(100 * time.Millisecond)
			if err := follower.running().Ready(t.Context()); err != nil {
				t.Fatalf("Ready returned %v, want nil", err)
			}
		}
	})
}

func TestIdleLeaderWithAFailedDiskIsListedButStaysReady(t *testing.T) {
	withReadyCluster(t, func(t *testing.T, w *world, leader, follower, _ *simNode) {
		defer leader.onDisk(makeReadOnly, repairDisk)()
		w.eventually("the problem is listed", func() bool { return follower.problemOf(leader) != "" })
		if err := leader.running().Ready(t.Context()); err != nil {
			t.Errorf("Ready returned %v, want nil", err)
		}
	})
}

func TestClusterChangesDoNotRelyOnAFailedDisk(t *testing.T) {
	withReadyCluster(t, func(t *testing.T, w *world, leader, failed, healthy *simNode) {
		defer failed.onDisk(makeReadOnly, repairDisk)()
		w.eventually("the problem is listed", func() bool { return leader.problemOf(failed) != "" })
		if next, _ := leader.running().successor(t.Context()); string(next.ID) != healthy.id {
			t.Errorf("the successor is %q, want %s", next.ID, healthy.id)
		}
		if err := leader.running().RemoveNode(t.Context(), healthy.id); holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("removing the healthy follower: got %v, want CodeInvalid", err)
		}
		if err := leader.running().members.checkMajorityWithout(t.Context(), failed.id); err != nil {
			t.Errorf("the failed follower cannot be removed: %v", err)
		}
	})
}
