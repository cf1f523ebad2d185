package redisapi

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// renewReaders sends the same commands as Redisson's watchdog does for a batch of read locks. KEYS
// contains two names for each lock: its hash of readers, and the prefix of the readers' own keys.
const renewReaders = `
	local ttl, renewed = ARGV[1], 0
	for lock = 1, #KEYS / 2 do
		local hash, prefix = KEYS[2 * lock - 1], KEYS[2 * lock]
		if redis.call("hget", hash, ARGV[2]) and redis.call("pexpire", hash, ttl) == 1 and redis.call("hlen", hash) > 1 then
			for _, reader in ipairs(redis.call("hkeys", hash)) do
				local holds = tonumber(redis.call("hget", hash, reader)) or 0
				for hold = 1, holds do
					renewed = renewed + redis.call("pexpire", prefix .. ":" .. reader .. ":rwlock_timeout:" .. hold, ttl)
				end
			end
		end
	end
	return renewed`

func TestScriptRenewsABatchOfReadLocks(t *testing.T) {
	reader := func(n int) string { return fmt.Sprint("3f2b8c1e-5a47-4d09-9b6e-7c1d2e8f4a60:", n) }
	for _, test := range []struct{ locks, readers int }{{100, 1}, {12, 23}, {100, 23}} {
		t.Run(fmt.Sprintf("%d locks with %d readers", test.locks, test.readers), func(t *testing.T) {
			c := dial(t, serve(t, newMemory(t), Options{}))
			var declared, created []string
			for i := range test.locks {
				hash := fmt.Sprint("orders/", i)
				prefix := "{" + hash + "}"
				declared, created = append(declared, hash, prefix), append(created, hash)
				fields, timeouts := []string{"HMSET", hash, "mode", "read"}, []string{"MSET"}
				for n := range test.readers {
					key := prefix + ":" + reader(n) + ":rwlock_timeout:1"
					fields, timeouts, created = append(fields, reader(n), "1"), append(timeouts, key, "1"), append(created, key)
				}
				c.command("+OK", fields...)
				c.command("+OK", timeouts...)
			}
			for _, key := range created {
				c.expect("EXPIRE "+key+" 600", "1")
			}

			c.send(slices.Concat([]string{"EVAL", renewReaders, strconv.Itoa(len(declared))}, declared, []string{"3600000", reader(0)}))
			if got, want := c.receive(), strconv.Itoa(test.locks*test.readers); got != want {
				t.Fatalf("the renewal returned %s, want %s", got, want)
			}
			for _, key := range created {
				c.expect("TTL "+key, "3600")
			}
		})
	}
}

func TestScriptThatExceedsALimitKeepsItsWritesOnlyInMulti(t *testing.T) {
	const lock = `redis.call("set", KEYS[1], "me", "NX", "PX", 600000) `
	for name, test := range map[string]struct{ script, want string }{
		"reads":  {`for i = 1, 600 do redis.call("echo", ARGV[1]) end`, "it reads and returns more than 33554432 bytes"},
		"result": {`local t = {} for i = 1, 600 do t[i] = ARGV[1] end return t`, "it reads and returns more than 33554432 bytes"},
		"steps":  {`return pcall(function() while true do end end)`, "it takes more than 11000 steps"},
	} {
		t.Run(name, func(t *testing.T) {
			c := dial(t, serve(t, newMemory(t), Options{}))
			eval := []string{"EVAL", lock + test.script, "1", "job", strings.Repeat("a", 65000)}
			want := "-UNSUPPORTED script, line 1: " + test.want
			c.send(eval)
			if got := c.receive(); got != want {
				t.Errorf("EVAL: got %.80s, want %s", got, want)
			}
			c.expect("EXISTS job", "0")

			c.expect("MULTI", "+OK")
			c.command("+QUEUED", eval...)
			if got := c.do("EXEC"); got != "["+want+"]" {
				t.Errorf("EXEC: got %.80s, want [%s]", got, want)
			}
			c.expect("EXISTS job", "1")
		})
	}
}
