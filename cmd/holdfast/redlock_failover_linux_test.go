package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// These tests run the node-redlock example of docs/migrate-from-redis.md behind the load balancer
// samples, and make the node to which it is connected fail during the work.

// redlockGuideTTL is the TTL that the guide recommends.
const redlockGuideTTL = 30 * time.Second

// installRedlockHolder returns the command line of holder.mjs, which imports example as locks.mjs.
func installRedlockHolder(t *testing.T, example string) []string {
	t.Helper()
	dir := t.TempDir()
	copyDir(t, dir, "cmd/holdfast/testdata/migration")
	writeFile(t, filepath.Join(dir, "locks.mjs"), example)
	installRedlock(t, dir)
	return []string{"node", filepath.Join(dir, "holder.mjs")}
}

// nodeOfOnlyRedisClient waits until the cluster has exactly one Redis connection, and returns the
// node that serves it.
func (c *redisCluster) nodeOfOnlyRedisClient() (node *process) {
	c.t.Helper()
	c.until("the cluster has exactly one Redis connection", func() bool {
		total := 0.0
		for _, p := range c.all {
			if connections := p.metric("holdfast_redis_client_connections"); connections > 0 {
				node = p
				total += connections
			}
		}
		return total == 1
	})
	return node
}

// expectRedlockKeepsLock starts holder, and calls fault with the holder's node once the work is
// running. The lock must then outlast its TTL, and the holder must release it without an error.
func (c *redisCluster) expectRedlockKeepsLock(t *testing.T, holder []string, fault func(*process)) {
	t.Helper()
	f := startFleet(t, c, "")
	w := f.start(holder, fmt.Sprint(redlockGuideTTL.Milliseconds()))
	c.until("the work starts", func() bool { return w.hasExited() || w.dots.String() != "" })
	if w.hasExited() {
		t.Fatalf("%s exited early: %v", w.cmd, w.err)
	}
	failed := c.nodeOfOnlyRedisClient()
	fault(failed)

	locks := c.clientOf(c.all[(slices.Index(c.all, failed)+1)%len(c.all)])
	c.until("the lock is renewed and outlasts its TTL", func() bool {
		state, err := locks.Get(t.Context(), "job")
		if err != nil {
			return false // the cluster may be electing a leader
		}
		if len(state.Holders) == 0 {
			t.Fatalf("the lock is free after node %s failed, want it held until the work ends", failed.id)
		}
		// A new leader restarts the TTL, so the age of the lock alone does not prove a renewal.
		h := state.Holders[0]
		renewed := h.Held+h.Exp > redlockGuideTTL+time.Second
		return renewed && h.SinceGrant() > redlockGuideTTL
	})
	f.stop(w)
}

func TestRedlockExampleLeavesFailedNodeBehindNginx(t *testing.T) {
	needs.Release(t)
	t.Parallel()
	holder := installRedlockHolder(t, exampleFiles(t, "docs/migrate-from-redis.md")["locks.mjs"])
	for name, fault := range map[string]func(*redisCluster, *process){
		"the node hangs":      (*redisCluster).stop,
		"the node is cut off": func(c *redisCluster, node *process) { c.isolate(node, true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startRedisCluster(t)
			c.startNginx(t)
			c.expectRedlockKeepsLock(t, holder, func(node *process) { fault(c, node) })
		})
	}
}

// Without the options for nginx, ioredis has no timeout, so only HAProxy can make it reconnect.
func TestRedlockExampleLeavesNodeThatHangsAfterHAProxyReload(t *testing.T) {
	needs.Release(t)
	t.Parallel()
	holder := installRedlockHolder(t, redlockExampleForHAProxy(t))
	c := startRedisCluster(t)
	h := c.startHAProxy(t, deployFile(t, "haproxy.cfg"))
	c.expectRedlockKeepsLock(t, holder, func(node *process) {
		h.reload(t)
		c.stop(node)
	})
}
