package redisapi

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// readMany is the beginning of a script that reads as many keys as a lock request may have.
const readMany = `for i = 1, 256 do redis.call("exists", "other" .. i) end `

// slow is a store whose writes take a while, as they do on a disk.
type slow struct{ storeapi.Store }

func (s slow) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	time.Sleep(time.Millisecond)
	return s.Store.Lock(ctx, req)
}

func (s slow) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	time.Sleep(time.Millisecond)
	return s.Store.Unlock(ctx, req)
}

func (s slow) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	time.Sleep(time.Duration(rand.IntN(5)) * time.Millisecond) // so that another one may overtake it
	return s.Store.Transact(ctx, t)
}

// together sends one command from each of several clients at the same time, and returns their
// replies.
func together(clients []*testClient, command func(i int) []string) []string {
	results := make([]string, len(clients))
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			c.send(command(i))
			results[i] = c.receive()
		})
	}
	all.Wait()
	return results
}

func countAnswers(results []string, want string) (n int) {
	for _, result := range results {
		if result == want {
			n++
		}
	}
	return n
}

// dialSome connects clients to two servers of one service.
func dialSome(t *testing.T, service storeapi.Store, n int) []*testClient {
	addresses := []string{serve(t, service, Options{}), serve(t, service, Options{})}
	clients := make([]*testClient, n)
	for i := range clients {
		clients[i] = dial(t, addresses[i%2])
	}
	return clients
}

// A lock whose value says that it is stale is taken over by the client that replaces the value first.
func TestOneClientReplacesValue(t *testing.T) {
	clients := dialSome(t, slow{newMemory(t)}, 4)
	for round := range 30 {
		clients[0].expect("SET job stale NX PX 30000", "+OK")
		results := together(clients, func(i int) []string {
			return []string{"SET", "job", fmt.Sprint(i), "IFEQ", "stale", "PX", "30000"}
		})
		if n := countAnswers(results, "+OK"); n != 1 {
			t.Fatalf("round %d: %d clients have the lock: %v", round, n, results)
		}
		clients[0].expect("DEL job", "1")
	}
}

// A former owner may release or extend a lock, or shorten it, while another client replaces its value. That one then has the lock
// for its own time, or has not got it.
func TestLockThatWasTakenOverIsKept(t *testing.T) {
	clients := dialSome(t, slow{newMemory(t)}, 4)
	for _, others := range [][]*testClient{{clients[0], clients[2]}, {clients[0], clients[1]}} { // at one server, and at two
		for _, change := range [][]string{
			{"DELEX", "job", "IFEQ", "stale"},
			{"EVAL", `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], 1) end`, "1", "job", "stale"},
			{"EVAL", `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], 3600000) end`, "1", "job", "stale"},
		} {
			for round := range 30 {
				clients[0].expect("SET job stale NX PX 30000", "+OK")
				results := together(others, func(i int) []string {
					if i == 0 {
						return change
					}
					return []string{"SET", "job", "new", "IFEQ", "stale", "PX", "30000"}
				})
				value, left := clients[0].do("GET job"), clients[0].do("PTTL job")
				if taken := results[1] == "+OK"; taken != (value == "new") || taken && len(left) != len("29999") {
					t.Fatalf("%s, round %d: answers %v; then the value is %s, for %s ms", change, round, results, value, left)
				}
				clients[0].do("DEL job")
			}
		}
	}
}

// A script that takes one key if another is free excludes the one that does so the other way round.
func TestKeysThatAreOnlyReadCount(t *testing.T) {
	clients := dialSome(t, slow{newMemory(t)}, 2)
	const script = readMany + `if redis.call("exists", KEYS[2]) == 1 then return 0 end
		if redis.call("set", KEYS[1], "x", "NX", "PX", 30000) then return 1 end return 0`
	for round := range 30 {
		results := together(clients, func(i int) []string {
			keys := []string{"reader", "writer"}
			return []string{"EVAL", script, "2", keys[i], keys[1-i]}
		})
		if countAnswers(results, "1") != 1 || countAnswers(results, "0") != 1 {
			t.Fatalf("round %d: %v", round, results)
		}
		clients[0].do("DEL reader writer")
	}
}

// A script may change more keys than a lock request may have.
func TestScriptEndsManyLocksAndTakesOne(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	for _, from := range []string{"1", "101", "201"} {
		c.command("1", "EVAL", `for i = ARGV[1], ARGV[1] + 99 do redis.call("set", "many" .. i, "me", "PX", 30000) end return 1`, "0", from)
	}
	c.command("300", "EVAL", `redis.call("set", "next", "me", "PX", 30000) local n = 0
		for i = 1, 300 do n = n + redis.call("del", "many" .. i) end return n`, "0")
	c.expect("EXISTS many1 many150 many300 next", "1")
}

// interrupted is a service that calls a function before the first transaction.
type interrupted struct {
	storeapi.Store
	before *sync.Once
	do     func()
}

func (s interrupted) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	s.before.Do(s.do)
	return s.Store.Transact(ctx, t)
}

// A script that takes one lock and releases another keeps nothing if the other one has changed in between.
func TestScriptReturnsLocksIfOthersHaveChanged(t *testing.T) {
	store := newMemory(t)
	other := dial(t, serve(t, store, Options{}))
	c := dial(t, serve(t, interrupted{store, new(sync.Once), func() { other.expect("GETSET job you", "me") }}, Options{}))
	c.expect("SET job me NX PX 30000", "+OK")
	const script = readMany + `if redis.call("get", KEYS[1]) ~= "me" then return 0 end
		redis.call("set", KEYS[2], "me", "PX", 30000) return redis.call("del", KEYS[1])`
	if got := c.eval(script, "job", "next", "|"); got != "0" {
		t.Errorf("got %s", got)
	}
	c.expect("MGET job next", "[you (nil)]")
}

// recording is a service that remembers the last transaction.
type recording struct {
	storeapi.Store
	last storeapi.Transaction
}

func (s *recording) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	s.last = t
	return s.Store.Transact(ctx, t)
}

// A release may continue in the background for a while, and another client may take over the lock
// in that time. The release must therefore name the value that it has read, so that it cannot end
// the other client's lock.
func TestReleaseNamesTheValue(t *testing.T) {
	store := &recording{Store: newMemory(t)}
	c := dial(t, serve(t, store, Options{}))
	for _, release := range []string{"DEL job", "UNLINK job", "DELEX job IFEQ me", "GETDEL job", "EXPIRE job 0"} {
		c.expect("SET job me NX PX 30000", "+OK")
		store.last = storeapi.Transaction{}
		c.do(release)
		if len(store.last.Changes) != 1 || store.last.Changes[0].Note != "me" || !store.last.Changes[0].Release || store.last.Owner == "" {
			t.Errorf("%s: the update is %+v", release, store.last)
		}
		c.expect("EXISTS job", "0")
	}
}
