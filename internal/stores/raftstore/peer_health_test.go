package raftstore

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
)

// logged returns a world option that captures the log in *w.
func logged(w **logtest.Log) func(*world) {
	*w = new(logtest.Log)
	return func(world *world) { world.logger = slog.New(slog.NewTextHandler(*w, nil)) }
}

// takeDown stops nodes at once, and returns a function that restarts them.
func takeDown(nodes ...*simNode) (back func()) {
	for _, n := range nodes {
		n.keepDown(1)
		n.crash(0)
	}
	return func() {
		for _, n := range nodes {
			n.keepDown(-1)
			n.start()
		}
	}
}

// Without a quorum, the error names the unreachable nodes. The server log says when nodes become
// unreachable and when they recover.
func TestLostMajorityIsNamed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var log *logtest.Log
		w := newWorld(t, 1, 3, false, logged(&log))
		w.leader()
		left := w.nodes[1]
		w.eventually("all are ready", func() bool { return left.running().Ready(context.Background()) == nil })
		if text := log.Take(); strings.Contains(text, "a node is unreachable") || strings.Contains(text, "responding") {
			t.Errorf("while all nodes start: %s", text)
		}
		back := takeDown(w.nodes[0], w.nodes[2])
		const sentence = "there is no leader: 2 of 3 nodes are needed, and these are unreachable: n0 since 2000-01-01T00:"
		names := func(err error) bool {
			return holdfast.ErrorCode(err) == holdfast.CodeUnavailable && strings.Contains(err.Error(), sentence) && strings.Contains(err.Error(), ", n2 since ")
		}
		w.eventually("the node is not ready, and says why", func() bool { return names(left.running().Ready(context.Background())) })
		_, err := left.running().Lock(context.Background(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("x"), Exp: time.Second})
		if !names(err) {
			t.Errorf("a lock is refused with %v", err)
		}
		if c, err := left.running().Cluster(context.Background()); err != nil || !strings.Contains(c.Problem, sentence) {
			t.Errorf("the state of the cluster has the problem %q, %v", c.Problem, err)
		}
		if away := len(left.running().RaftStats().Unreachable); away != 2 {
			t.Errorf("%d voters are absent", away)
		}
		back()
		w.eventually("both are back", func() bool { return len(left.running().RaftStats().Unreachable) == 0 })
		w.eventually("the cluster has no problem", func() bool {
			c, err := left.running().Cluster(context.Background())
			return err == nil && c.Problem == ""
		})
		for _, id := range []string{"n0", "n2"} {
			for _, line := range []string{`level=WARN msg="a node is unreachable" node=` + id, `level=INFO msg="the node is reachable again" node=` + id} {
				if !strings.Contains(log.String(), line) {
					t.Errorf("not logged: %s", line)
				}
			}
		}
		w.end()
	})
}

// Two of five nodes were switched off, but not removed. The leader must warn before a third node is restarted.
func TestLastMajorityIsLogged(t *testing.T) {
	needs.Long(t)
	inVirtualTime(t, func(t *testing.T) {
		var log *logtest.Log
		w := newWorld(t, 1, 5, false, logged(&log))
		w.leader()
		const warning = `msg="if one more node stops, no locks can be granted`
		first := takeDown(w.nodes[3])
		time.Sleep(2 * quorumWarningDelay)
		if strings.Contains(log.String(), warning) {
			t.Error("the leader warns with four of five nodes")
		}
		log.Take()
		second := takeDown(w.nodes[4])
		time.Sleep(2 * quorumWarningDelay)
		text := log.String()
		if strings.Count(text, warning) != 1 || !strings.Contains(text, `remove="holdfast cluster remove n3; holdfast cluster remove n4"`) {
			t.Errorf("with three of five nodes: %s", text)
		}
		second()
		first()
		w.end()
	})
}
