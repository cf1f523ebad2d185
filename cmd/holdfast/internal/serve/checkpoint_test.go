package serve

import (
	"bufio"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/internal/redis/redisapi"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/memnet"
)

// withRedisPort opens the store of c and serves the Redis protocol over it while use runs. The send
// function executes a command whose reply is one line.
func withRedisPort(t *testing.T, c *Command, use func(s *store, send func(command string))) {
	log := slog.New(slog.DiscardHandler)
	s, err := c.openStore(t.Context(), log, newSelfProbe(""))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	listener := memnet.Listen("localhost:6380")
	server := redisapi.New(s.backend, redisapi.Options{DefaultTTL: time.Duration(c.RedisClientExpiry), Logger: log})
	defer c.serveRedis(server, listener, log)()
	conn, err := listener.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	replies := bufio.NewReader(conn)
	use(s, func(command string) {
		fmt.Fprintf(conn, "%s\r\n", command)
		if reply, err := replies.ReadString('\n'); err != nil || strings.HasPrefix(reply, "-") {
			t.Fatalf("%s: got %q, %v; want success", command, reply, err)
		}
	})
}

// The store knows nothing about Redis values, so it depends on this package to name the keys whose
// TTLs must start again after a restart.
func TestSortedSetsAndKeysWithoutExpiryGetNoCheckpoints(t *testing.T) {
	c, err := parseServe(t, []string{"--data-dir", t.TempDir(), "--redis-client-expiry", "2h", "--busy-poll", "0"}, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	bubble.Test(t, func(t *testing.T) {
		withRedisPort(t, &c, func(_ *store, send func(string)) {
			send("SET ordinary worker-1 EX 3600")
			send("ZADD semaphore 1 worker-1")
			send("EXPIRE semaphore 3600")
			send("SET unlimited worker-1")
			send("SET persisted worker-1 EX 3600")
			send("PERSIST persisted")
			time.Sleep(5 * time.Minute)
		})
		withRedisPort(t, &c, func(s *store, _ func(string)) {
			for key, want := range map[string]time.Duration{
				"ordinary": 55 * time.Minute, "semaphore": time.Hour, "unlimited": 2 * time.Hour, "persisted": 2 * time.Hour,
			} {
				got, err := s.Get(t.Context(), key)
				if err != nil || len(got.Holders) != 1 || (got.Holders[0].Exp-want).Abs() > time.Minute {
					t.Errorf("%s after the restart: got %+v, %v; want about %v left", key, got.Holders, err, want)
				}
			}
		})
	})
}
