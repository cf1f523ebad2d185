package redisapi

import (
	"strconv"
	"strings"
	"testing"

	"holdfast"
)

// fencedLock is the script with which Redisson's RFencedLock acquires a lock. A counter without a
// TTL supplies the fencing tokens.
const fencedLock = `if redis.call("exists", KEYS[1]) == 0 or redis.call("hexists", KEYS[1], ARGV[1]) == 1 then
		local token = redis.call("incr", KEYS[2])
		redis.call("hincrby", KEYS[1], ARGV[1], 1)
		redis.call("pexpire", KEYS[1], 30000)
		return token
	end
	return -1`

func TestCounters(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{}), `
		INCR new                  → 1
		INCRBY new 5              → 6
		DECR new                  → 5
		GET new                   → 5
		b: DECRBY other 2         → -2
		SET permits 3 EX 60       → +OK
		b: DECRBY permits 2       → 1
		TTL permits               → 60
		SET permits 2 XX KEEPTTL  → +OK
		SETNX endless 3           → 1
		DECRBY endless 1          → -UNSUPPORTED 'endless' was set without a TTL, and would expire after 24h0m0s here…
		GET endless               → 3
		DECR endless              → 2
		DECRBY endless x          → -ERR value is not an integer or out of range`)
}

// A counter that a script increments while it acquires a lock is a fencing token. Its values are
// lock versions, so they keep increasing even after the counter has been deleted.
func TestFencingTokensGrowAfterTheEndOfTheirCounter(t *testing.T) {
	store := newMemory(t)
	c := dial(t, serve(t, store, Options{}))
	last := uint64(0)
	next := func(owner string) {
		t.Helper()
		token, err := strconv.ParseUint(c.eval(fencedLock, "job", "tokens", "|", owner), 10, 64)
		if err != nil || token <= last {
			t.Fatalf("the token after %d is %d, %v", last, token, err)
		}
		if c.expect("GET tokens", strconv.FormatUint(token, 10)); token >= holdfast.VersionEnd {
			t.Errorf("%d is not a version", token)
		}
		last = token
	}
	next("a")
	next("a") // again for the same owner: no new lock is taken
	if got := c.eval(fencedLock, "job", "tokens", "|", "b"); got != "-1" {
		t.Fatalf("another owner got %s", got)
	}
	c.expect("DEL job tokens", "2")
	next("b")
	c.expect("DEL job", "1")
	next("a")
	grant, err := store.Lock(t.Context(), lockRequest("http", "other", ""))
	if err != nil || grant.Tokens[0].Version <= last {
		t.Errorf("a lock over HTTP got the version %d after the token %d, %v", grant.Tokens[0].Version, last, err)
	}
	last = grant.Tokens[0].Version
	c.expect("DEL job tokens", "2")
	next("b")

	c.expect("DEL job tokens", "2")
	c.expect("SET tokens 9007199254740000", "+OK")
	if got := c.eval(fencedLock, "job", "tokens", "|", "a"); !strings.HasPrefix(got, "-UNSUPPORTED the fencing token in 'tokens' is greater than any version") {
		t.Errorf("a token that cannot grow after its end: got %s", got)
	}
	c.expect("EXISTS job", "0")

	// A limit on requests in a minute is no token.
	const limited = `local n = redis.call("incr", KEYS[1]) if n == 1 then redis.call("expire", KEYS[1], 60) end
		redis.call("set", KEYS[2], "x", "NX", "EX", 60) return n`
	if got := c.eval(limited, "minute", "job", "|") + c.eval(limited, "minute", "job", "|"); got != "12" {
		t.Errorf("the counter of a limit has the values %s", got)
	}
}

// Some clients raise the counter before they know whether the lock is free.
func TestFencingTokensGrowAfterRefusedLocks(t *testing.T) {
	store := newMemory(t)
	c := dial(t, serve(t, store, Options{}))
	const eager = `local token = redis.call("incr", KEYS[2])
		if redis.call("set", KEYS[1], ARGV[1], "nx", "px", 30000) then return token end
		return -1`
	last := uint64(0)
	for range 3 {
		token, err := strconv.ParseUint(c.eval(eager, "job", "tokens", "|", "a"), 10, 64)
		if err != nil || token <= last {
			t.Fatalf("the token after %d is %d, %v", last, token, err)
		}
		for range 100 {
			if got := c.eval(eager, "job", "tokens", "|", "b"); got != "-1" {
				t.Fatalf("another owner got %s", got)
			}
		}
		c.expect("GET tokens", strconv.FormatUint(token+100, 10))
		c.expect("DEL job", "1")
		last = token + 100
	}
	token, _ := strconv.ParseUint(c.eval(eager, "job", "tokens", "|", "a"), 10, 64)
	c.expect("DEL job tokens", "2")
	if again, _ := strconv.ParseUint(c.eval(eager, "job", "tokens", "|", "a"), 10, 64); token <= last || again <= token {
		t.Errorf("the token after %d is %d, and %d after the end of the counter", last, token, again)
	}
}

// A counter that limits the owners of a lock is not treated as a fencing token, even if the script
// gives it no TTL.
func TestCounterLimitsOwners(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	const limited = `local n = redis.call("incr", KEYS[1])
		if n > 2 then redis.call("decr", KEYS[1]) return 0 end
		redis.call("set", KEYS[2], "x", "PX", 30000) return n`
	for i, want := range []string{"1", "2", "0"} {
		if got := c.eval(limited, "owners", "owner"+strconv.Itoa(i), "|"); got != want {
			t.Errorf("owner %d: got %s, want %s", i, got, want)
		}
	}
	c.expect("GET owners", "2")
	c.expect("EXISTS owner0 owner1 owner2", "2")
}

// Locks that take turns over two servers have different tokens, in the order of their grants.
func TestFencingTokensOfSeveralServers(t *testing.T) {
	clients := dialSome(t, slow{newMemory(t)}, 4)
	last := uint64(0)
	for round := range 20 {
		results := together(clients, func(i int) []string {
			return []string{"EVAL", fencedLock, "2", "job", "tokens", strconv.Itoa(i)}
		})
		granted := 0
		for _, result := range results {
			if token, err := strconv.ParseUint(result, 10, 64); err == nil {
				granted++
				if token <= last {
					t.Fatalf("round %d: the token %d after %d", round, token, last)
				}
				last = token
			} else if result != "-1" {
				t.Errorf("round %d: got %s", round, result)
			}
		}
		if granted != 1 {
			t.Fatalf("round %d: %d clients have the lock: %v", round, granted, results)
		}
		clients[0].expect("DEL job", "1")
	}
}
