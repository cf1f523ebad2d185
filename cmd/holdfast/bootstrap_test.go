package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/needs"
)

// deleteData deletes the data directory of a stopped node.
func (p *process) deleteData() {
	p.t.Helper()
	if err := os.RemoveAll(p.args[slices.Index(p.args, "--data-dir")+1]); err != nil {
		p.t.Fatal(err)
	}
}

// runUntilExit runs a node that must fail, and returns its output.
func (p *process) runUntilExit() string {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	said, err := exec.CommandContext(ctx, "holdfast", p.args...).CombinedOutput()
	if ctx.Err() != nil || err == nil {
		p.t.Fatalf("node %s: got %v, want a failure; output:\n%s", p.id, err, said)
	}
	return string(said)
}

// The first node of a cluster is killed, loses its disk, and is started again
// with the command that began the cluster.
func TestTheCommandThatBeganAClusterIsRepeated(t *testing.T) {
	needs.Integration(t)
	ask := func(c *nodes, p *process, uid string) error {
		_, err := c.clientOf(p).Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("invoice"), Exp: time.Hour})
		return err
	}
	begin := func(t *testing.T) (c *nodes, first *process, others []*process) {
		t.Parallel()
		c = startNodes(t, "a", "b", "c")
		if err := ask(c, c.all[0], "one"); err != nil {
			t.Fatal(err)
		}
		return c, c.all[0], c.all[1:]
	}
	refused := func(t *testing.T, first *process) {
		t.Helper()
		first.args = append(first.args, "--election-timeout", "10s") // it listens for five times as long, which is enough on a busy machine
		if output := first.runUntilExit(); !strings.Contains(output, "remove it first: holdfast cluster remove a") {
			t.Errorf("got %s, want how to remove the node", output)
		}
	}

	t.Run("first node was the leader", func(t *testing.T) {
		c, first, _ := begin(t)
		if leader, _ := c.leader(); leader != first {
			t.Fatal("another node leads, want the first one")
		}
		first.kill()
		first.deleteData()
		refused(t, first)
	})
	t.Run("first node was a follower", func(t *testing.T) {
		c, first, others := begin(t)
		if err := c.clientOf(others[0]).StepDown(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.until("another node leads", func() bool { leader, _ := c.leader(); return leader != first })
		first.kill()
		first.deleteData()
		refused(t, first)
	})
	t.Run("all nodes were down", func(t *testing.T) {
		c, first, others := begin(t)
		for _, p := range c.all {
			p.kill()
		}
		first.deleteData()
		for _, p := range others {
			p.start()
		}
		refused(t, first)
		c.until("the other nodes serve", func() bool { return holdfast.ErrorCode(ask(c, others[0], "two")) == holdfast.CodeLocked })
	})
	t.Run("other nodes start later", func(t *testing.T) {
		c, first, others := begin(t)
		for _, p := range c.all {
			p.kill()
		}
		first.deleteData()
		first.start()
		c.until("the first node has started a second cluster", func() bool { return ask(c, first, "two") == nil })
		for _, p := range others {
			p.start()
		}
		select {
		case <-first.ended:
		case <-time.After(testTimeout):
			t.Fatal("the second cluster still runs, and can grant the same key")
		}
		c.until("the other nodes serve", func() bool { return holdfast.ErrorCode(ask(c, others[0], "two")) == holdfast.CodeLocked })
		if output := first.runUntilExit(); !strings.Contains(output, "two clusters have a node a") {
			t.Errorf("got %s, want that two clusters have the node", output)
		}
	})
}
