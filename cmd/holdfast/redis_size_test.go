package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// The size of the Redis store follows the locks that exist, not those that have ended. Each pattern
// is one cycle of work on the same key. Anything that a cycle leaves behind adds up, even if it has
// a TTL, because the next cycle on a busy key can restart that TTL.
func TestRedisDoesNotGrowWithEndedLocks(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	n := needs.Cases(4, 20)
	for name, cycle := range usagePatterns {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := startBusyKey(t)
			sizeAfter := func(cycles int) (int, string) {
				for ; k.cycle < cycles; k.cycle++ {
					cycle(k)
				}
				k.until("all locks have ended", func() bool {
					return k.redis.Do("EXISTS", "{holdfast}:young", "{holdfast}:old") == "0"
				})
				return k.redisSize()
			}
			few, before := sizeAfter(n)
			many, after := sizeAfter(10 * n)
			// A few entries come and go with the server's heartbeats. One entry left by each cycle
			// would add 9 × n.
			const transient = 10
			if many > few+transient {
				t.Errorf("Redis has %d entries after %d cycles and %d after %d, want no growth\nbefore: %s\nafter:  %s",
					few, n, many, 10*n, before, after)
			}
		})
	}
}

// usagePatterns has one cycle of each pattern. Every lock that a cycle leaves expires shortly.
var usagePatterns = map[string]func(k *busyKey){
	"lock and unlock": func(k *busyKey) { k.unlock(k.lock(holdfast.Exclusive, time.Minute)) },
	"expiry": func(k *busyKey) {
		k.until("the previous lock has expired", func() bool {
			_, err := k.locks.Lock(k.t.Context(), holdfast.LockRequest{UID: k.uid(), Keys: holdfast.Keys("busy"), Exp: time.Millisecond})
			return err == nil
		})
	},
	"shorter renewal": func(k *busyKey) { k.lockAndRenew(holdfast.Exclusive, time.Minute) },
	"equal renewal":   func(k *busyKey) { k.lockAndRenew(holdfast.Exclusive, time.Hour) },
	"longer renewal":  func(k *busyKey) { k.lockAndRenew(holdfast.Exclusive, 2*time.Hour) },
	"repeated request": func(k *busyKey) {
		k.lock(holdfast.Exclusive, time.Minute)
		k.unlock(k.lock(holdfast.Exclusive, time.Minute))
	},
	"upgrade": func(k *busyKey) {
		k.lock(holdfast.Shared, time.Minute)
		k.unlock(k.lock(holdfast.Exclusive, time.Minute))
	},
	"shorter renewal of a shared lock": func(k *busyKey) { k.lockAndRenew(holdfast.Shared, time.Minute) },
	"forced release": func(k *busyKey) {
		k.lock(holdfast.Exclusive, time.Minute)
		k.force("busy")
	},
	"timeout": func(k *busyKey) {
		defer k.unlock(k.lock(holdfast.Exclusive, time.Minute))
		req := holdfast.LockRequest{UID: "waiter of " + k.uid(), Keys: holdfast.Keys("busy"), Wait: time.Millisecond}
		if _, err := k.locks.Lock(k.t.Context(), req); holdfast.ErrorCode(err) != holdfast.CodeLocked {
			k.t.Fatalf("the waiter got error %v, want locked", err)
		}
	},
	"disconnect": func(k *busyKey) {
		defer k.unlock(k.lock(holdfast.Exclusive, time.Minute))
		conn, err := net.Dial("tcp", strings.TrimPrefix(k.url, "http://"))
		k.check(err)
		defer conn.Close()
		body := fmt.Sprintf(`{"uid":"waiter of %s","keys":"busy","wait":600000}`, k.uid())
		_, err = fmt.Fprintf(conn, "POST /lock HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		k.check(err)
		k.awaitWaiters(1)
		conn.Close()
		k.awaitWaiters(0)
	},
	"withdrawal": func(k *busyKey) {
		id := fmt.Sprintf("%016x", k.cycle)
		k.post("/lock", id, fmt.Sprintf(`{"uid":%q,"keys":"busy","exp":600000}`, k.uid()))
		k.post("/withdraw", "", fmt.Sprintf(`{"uid":%q,"request":%q}`, k.uid(), id))
	},
	// The client repeats a request that has waited for more than a third of its TTL.
	"waiter with a short TTL": func(k *busyKey) {
		k.lock(holdfast.Exclusive, 20*time.Millisecond)
		held, err := k.locks.Hold(k.t.Context(), holdfast.Keys("busy"), client.Exp(40*time.Millisecond), client.Wait(testTimeout))
		if err == nil {
			err = held.Unlock(k.t.Context())
		}
		if !errors.Is(err, client.ErrLost) { // a stall can outlast the TTL
			k.check(err)
		}
	},
	// With a TTL just above --at-least, run renews the lock for less than its TTL, and exits.
	"run --at-least": func(k *busyKey) {
		k.run("--exp", "60500ms", "--at-least", "1m")
		k.force("busy")
	},
	"run --done": func(k *busyKey) {
		k.run("--done", "1m")
		k.force("busy/done")
	},
	"SET NX PX": func(k *busyKey) {
		k.command("SET busy "+k.uid()+" NX PX 60000", "+OK")
		k.command("DEL busy", ":1")
	},
	"SETNX and EXPIRE": func(k *busyKey) {
		k.command("SETNX busy "+k.uid(), ":1")
		k.command("EXPIRE busy 60", ":1")
		k.command("DEL busy", ":1")
	},
	"SET XX KEEPTTL": func(k *busyKey) {
		k.command("SET busy "+k.uid()+" NX PX 60000", "+OK")
		k.command("SET busy changed XX KEEPTTL", "+OK")
		k.command("DEL busy", ":1")
	},
}

// busyKey is a server with its own Redis, and the clients that use its key "busy".
type busyKey struct {
	*nodes
	redis *redistest.Server
	url   string
	locks *client.Client
	port  *redisConn // connected to the server's Redis port
	cycle int
}

func startBusyKey(t *testing.T) *busyKey {
	redis := redistest.Start(t)
	httpAddress, redisAddress := freeport.Address(t), freeport.Address(t)
	_, port, _ := net.SplitHostPort(httpAddress)
	server := &process{t: t, id: "only", url: "http://" + httpAddress}
	server.args = []string{"serve", "-H", "127.0.0.1", "-p", port, "--redis-listen", redisAddress, "--redis-url", redis.URL()}
	server.start()
	t.Cleanup(server.kill)
	k := &busyKey{nodes: &nodes{t: t, all: []*process{server}}, redis: redis, url: server.url, port: &redisConn{address: redisAddress}}
	k.locks = k.client(0, client.Options{})
	k.until("the server is ready", func() bool {
		_, err := k.locks.Check(t.Context(), []string{"busy"})
		return err == nil
	})
	k.awaitRedis(redisAddress)
	return k
}

// entriesScript returns a line with the number of entries and the name of each key in Redis. A string
// counts as one entry for every 100 bytes or part thereof.
//
// The hash "returned" has at most 65,536 fields, because their names are four hexadecimal digits. It
// therefore counts only with its other fields.
const entriesScript = `
local commands, lines = {hash = 'HLEN', zset = 'ZCARD', set = 'SCARD', list = 'LLEN', stream = 'XLEN'}, {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local kind, entries = redis.call('TYPE', key).ok, 0
  if key == '{holdfast}:returned' then
    for _, field in ipairs(redis.call('HKEYS', key)) do
      if not field:find('^%x%x%x%x$') then entries = entries + 1 end
    end
  elseif kind == 'string' then
    entries = math.ceil(redis.call('STRLEN', key) / 100)
  elseif kind ~= 'none' then
    entries = redis.call(commands[kind], key)
  end
  lines[#lines + 1] = entries .. ' ' .. key
end
return lines`

// redisSize returns the number of entries in Redis, and their distribution over its keys.
func (k *busyKey) redisSize() (entries int, details string) {
	k.t.Helper()
	lines := strings.Split(k.redis.Do("EVAL", entriesScript, "0"), "\n")
	for _, line := range lines {
		number, _, _ := strings.Cut(line, " ")
		n, err := strconv.Atoi(number)
		k.check(err)
		entries += n
	}
	return entries, strings.Join(lines, ", ")
}

func (k *busyKey) check(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatalf("cycle %d: %v", k.cycle, err)
	}
}

// uid returns a new owner in each cycle, so that data that Redis keeps per owner also adds up.
func (k *busyKey) uid() string { return fmt.Sprint("owner", k.cycle) }

func (k *busyKey) lock(mode holdfast.Mode, exp time.Duration) []holdfast.Token {
	k.t.Helper()
	req := holdfast.LockRequest{UID: k.uid(), Keys: []holdfast.Ask{{Key: "busy", Mode: mode}}, Exp: exp, Wait: testTimeout}
	grant, err := k.locks.Lock(k.t.Context(), req)
	k.check(err)
	return grant.Tokens
}

func (k *busyKey) unlock(tokens []holdfast.Token) {
	k.t.Helper()
	k.check(k.locks.Release(k.t.Context(), k.uid(), tokens...))
}

// force ends the one lock on key.
func (k *busyKey) force(key string) {
	k.t.Helper()
	released, err := k.locks.Force(k.t.Context(), holdfast.ForceRequest{Key: key})
	if err != nil || len(released) != 1 {
		k.t.Fatalf("force %s: got %v, %v, want one lock", key, released, err)
	}
}

// lockAndRenew locks the key for an hour, renews the lock for exp, and unlocks it.
func (k *busyKey) lockAndRenew(mode holdfast.Mode, exp time.Duration) {
	k.t.Helper()
	tokens := k.lock(mode, time.Hour)
	_, err := k.locks.Extend(k.t.Context(), holdfast.ExtendRequest{UID: k.uid(), Tokens: tokens, Exp: exp})
	k.check(err)
	k.unlock(tokens)
}

func (k *busyKey) awaitWaiters(want int) {
	k.t.Helper()
	k.until(fmt.Sprint("the key has ", want, " waiters"), func() bool {
		state, err := k.locks.Get(k.t.Context(), "busy")
		return err == nil && len(state.Waiters) == want
	})
}

// post sends an HTTP request that must succeed. The requestID may be empty.
func (k *busyKey) post(path, requestID, body string) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), testTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, k.url+path, strings.NewReader(body))
	k.check(err)
	if requestID != "" {
		req.Header.Set("Holdfast-Request", requestID)
	}
	response, err := http.DefaultClient.Do(req)
	k.check(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	k.check(err)
	if response.StatusCode != http.StatusOK {
		k.t.Fatalf("POST %s: got %s %s, want status 200", path, response.Status, text)
	}
}

// command sends a command to the Redis port, and checks the reply.
func (k *busyKey) command(command, want string) {
	k.t.Helper()
	if got := k.port.do(strings.Fields(command)...); got != want {
		k.t.Fatalf("%s: got %q, want %q", command, got, want)
	}
}

// run runs a command that succeeds under "holdfast run" with the given flags.
func (k *busyKey) run(flags ...string) {
	k.t.Helper()
	args := slices.Concat([]string{"run", "--server", k.url, "--key", "busy"}, flags, []string{"--", "true"})
	if out, err := exec.CommandContext(k.t.Context(), "holdfast", args...).CombinedOutput(); err != nil {
		k.t.Fatalf("holdfast %v: %v: %s", args, err, out)
	}
}
