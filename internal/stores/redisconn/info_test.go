package redisconn

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/test/logtest"
	"holdfast/internal/test/redistest"
)

func TestTooOldRedisIsRefused(t *testing.T) {
	for info, refused := range map[string]bool{
		"# Server\r\nredis_version:6.0.16\r\n":  true,
		"# Server\r\nredis_version:7.0.15\r\n":  false,
		"# Server\r\nredis_version:10.1.0\r\n":  false,
		"# Server\r\nserver_name:something\r\n": false,
	} {
		if err := checkVersion(infoField(info, "redis_version")); (err != nil) != refused || err != nil && !strings.Contains(err.Error(), "too old") {
			t.Errorf("%q: %v", info, err)
		}
	}
}

// The eviction policy may be set at any time, and differ between the nodes of a cluster.
func TestWarnsOfEvictionOnEachNode(t *testing.T) {
	nodes := redistest.StartCluster(t, 3)
	conn, err := New("redis+cluster://"+nodes[0].Addr(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var log logtest.Log
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	running.Go(func() {
		conn.WarnOfEviction(ctx, slog.New(slog.NewTextHandler(&log, nil)), time.Second, 10*time.Millisecond)
	})
	nodes[0].Do("CONFIG", "SET", "maxmemory-policy", "volatile-ttl") // evicts no hold
	if err := conn.Connect(ctx); err != nil {
		t.Fatal(err)
	}
	for i, node := range nodes {
		node.Do("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
		redistest.Eventually(t, "there is one more warning", func() bool {
			return strings.Count(log.String(), "policy=") == i+1
		})
	}
}
