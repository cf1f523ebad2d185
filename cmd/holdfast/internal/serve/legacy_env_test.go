package serve

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/redistest"
)

// Redis accepts the server's own settings, but permanently rejects the settings that earlier
// releases would derive from the same environment.
func TestServerStartsIfRedisRejectsTheLegacyLocation(t *testing.T) {
	for code, setUp := range map[string]func(*testing.T) (environment map[string]string){
		"NOPERM": func(t *testing.T) map[string]string {
			redis := redistest.Start(t)
			// This is the ACL of docs/redis-backend.md, for the prefix "billing".
			redis.Do(strings.Fields("ACL SETUSER holdfast on >secret ~{billing}:* &{billing}:* +@read +@write +@pubsub +@scripting " +
				"+@connection +discard +time -@dangerous +info +role +cluster|slots +cluster|shards")...)
			return map[string]string{"REDIS_URL": "redis://holdfast:secret@" + redis.Addr(), "HOLDFAST_REDIS_PREFIX": "billing"}
		},
		"NOAUTH": func(t *testing.T) map[string]string {
			redis := redistest.Start(t, "--requirepass", "secret")
			return map[string]string{
				"REDIS_HOST": redis.Host, "REDIS_PORT": strconv.Itoa(redis.Port),
				"HOLDFAST_REDIS_URL": "redis://:secret@" + redis.Addr() + "/1",
			}
		},
	} {
		t.Run(code, func(t *testing.T) {
			command, err := parseServe(t, nil, setUp(t), "")
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var log logtest.Log
			store, err := command.openStore(ctx, slog.New(slog.NewTextHandler(&log, nil)), nil)
			if err != nil {
				t.Fatalf("got %v, want an open store; the log is:\n%s", err, log.String())
			}
			defer store.Close()
			redistest.Eventually(t, "the store grants a lock", func() bool {
				_, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("k")})
				return err == nil
			})
			if want := "the location that earlier releases would use cannot be read"; !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, log.String())
			}
		})
	}
}

// A Redis server that starts after Holdfast must not cause the check to be skipped.
func TestLegacyLocationIsCheckedOnceRedisIsReachable(t *testing.T) {
	redis := redistest.Start(t)
	redis.Do("SET", "{holdfast}:last", "1")
	redis.Do("SAVE")
	redis.Kill()
	command, err := parseServe(t, nil, map[string]string{"REDIS_URL": redis.URL(), "HOLDFAST_REDIS_PREFIX": "billing"}, "")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var log logtest.Log
	result := make(chan error, 1)
	go func() { result <- command.checkLegacyLocation(ctx, slog.New(slog.NewTextHandler(&log, nil))) }()
	redistest.Eventually(t, "the server waits for Redis", func() bool { return strings.Contains(log.String(), "waiting for Redis") })
	redis.Start()
	if err := <-result; err == nil || !strings.Contains(err.Error(), "there are locks in Redis") {
		t.Errorf("got %v, want an error about the locks in the legacy location", err)
	}
}
