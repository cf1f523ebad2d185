package main

import (
	"net"
	"testing"
	"time"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// lockInSortedSet acquires or renews a lock as Symfony's RedisStore does. Its arguments are the
// owner and the TTL in ms. It returns 1 on success, and 0 if the lock has another owner.
const lockInSortedSet = `redis.call("TYPE", KEYS[1])
	local time = redis.call("TIME")
	local now = time[1] * 1000 + math.floor(time[2] / 1000)
	redis.call("ZREMRANGEBYSCORE", KEYS[1], "-inf", now)
	if not redis.call("ZSCORE", KEYS[1], ARGV[1]) and redis.call("ZCARD", KEYS[1]) > 0 then return 0 end
	redis.call("ZADD", KEYS[1], now + ARGV[2], ARGV[1])
	return redis.call("PEXPIREAT", KEYS[1], now + ARGV[2])`

func TestLockInSortedSetSurvivesBackwardStepOfRedisClock(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	backend := redistest.New(t)
	setOffset := backend.AdjustableClock()
	backend.Start()
	_, port, _ := net.SplitHostPort(freeport.Address(t))
	conn := &redisConn{address: freeport.Address(t)}
	server := &process{t: t, id: "server", args: []string{
		"serve", "-H", "127.0.0.1", "-p", port, "--redis-url", backend.URL(), "--redis-listen", conn.address,
	}}
	t.Cleanup(server.kill)
	server.start()
	// lock retries errors, because the server may be starting or may not know the new time yet.
	lock := func(owner, ttl string) (reply string) {
		redistest.Eventually(t, "the script has run for "+owner, func() bool {
			reply = conn.do("EVAL", lockInSortedSet, "1", "doc", owner, ttl)
			return reply == ":0" || reply == ":1"
		})
		return reply
	}

	if got := lock("first", "3600000"); got != ":1" {
		t.Fatalf("the first owner's request: got %s, want :1", got)
	}
	setOffset(30 * time.Minute) // makes the lock older than its next TTL
	if got := lock("first", "300000"); got != ":1" {
		t.Fatalf("the renewal: got %s, want :1", got)
	}
	setOffset(29 * time.Minute)
	if got := lock("second", "300000"); got != ":0" {
		t.Errorf("a second owner's request after the clock was set back: got %s, want :0", got)
	}
}
