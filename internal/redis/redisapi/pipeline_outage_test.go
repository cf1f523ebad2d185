package redisapi

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// partlyDown is a store that fails the calls for keys that start with "down". To a pipeline, that
// looks like an outage that ends immediately after it has failed a command.
type partlyDown struct {
	storeapi.Store
	fail func(ctx context.Context) error
}

func noLeader(context.Context) error {
	return holdfast.Unavailable(nil, "there is no leader at the moment")
}

func (s partlyDown) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	if strings.HasPrefix(keys[0], "down") {
		return nil, s.fail(ctx)
	}
	return s.Store.GetMulti(ctx, keys)
}

func (s partlyDown) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	if strings.HasPrefix(req.Keys[0].Key, "down") {
		return holdfast.Grant{}, s.fail(ctx)
	}
	return s.Store.Lock(ctx, req)
}

// sendAll sends the commands in one write, and returns their replies, which may be errors.
func (c *testClient) sendAll(commands ...string) (replies []string) {
	var all [][]string
	for _, command := range commands {
		all = append(all, strings.Fields(command))
	}
	c.send(all...)
	for range commands {
		replies = append(replies, c.receive())
	}
	return replies
}

// overTCPAndTLS runs test with a client of a server for the store that open returns.
func overTCPAndTLS(t *testing.T, open func(*testing.T) storeapi.Store, test func(*testing.T, *testClient)) {
	t.Run("TCP", func(t *testing.T) { test(t, dial(t, serve(t, open(t), Options{}))) })
	t.Run("TLS", func(t *testing.T) {
		options, connect := secure(t)
		test(t, connect(serve(t, open(t), options)))
	})
}

func TestReleaseFailsBehindACommandThatAnOutageHasFailed(t *testing.T) {
	const write, release = "SET down/result 1 PX 60000", "DELIFEQ job me"
	// These two commands fill the server's read buffer exactly, so the release stays in the socket.
	const framing = len("*5\r\n$3\r\nSET\r\n$11\r\ndown/result\r\n$1\r\n1\r\n$2\r\nPX\r\n$5\r\n60000\r\n*2\r\n$4\r\nPING\r\n$4000\r\n\r\n")
	filler := "PING " + strings.Repeat("x", firstBuffer-framing)
	pipelines := map[string][]string{
		"one batch":          {write, release},
		"a full read buffer": {write, filler, release},
		"too many commands":  append(append([]string{write}, strings.Split(strings.Repeat("PING,", 2*maxBatch)+"PING", ",")...), release),
		"PUBLISH in between": {write, "PUBLISH results 1", release},
		"BLPOP in between":   {write, "BLPOP signal 0.01", release},
		"a write in MULTI":   {"MULTI", write, "EXEC", release},
		"a release in MULTI": {write, "MULTI", release, "EXEC"},
		"INCR":               {"INCR down/count", release},
		"HSET":               {"HSET down/results a 1", release},
		"a skipped ZREM":     {write, "ZREM tasks a", "PUBLISH results 1", release},
		"ZREM":               {"ZREM down/tasks a", release},
		"ZREM and a script":  {"ZREM down/tasks a", "EVAL return(redis.call('del',KEYS[1])) 1 job"},
		"ZREM and PUBLISH":   {"ZREM down/tasks a", "PUBLISH results 1", release},
		"a script":           {"EVAL return(redis.call('get',KEYS[2])and(redis.call('incr',KEYS[1]))) 2 down/count job", release},
		"a read and a write": {"GET down/result", "SET result 1 PX 60000", "PUBLISH results 1", release},
		"SET NX and a write": {"SET down/lock me NX PX 60000", "SET result 1 PX 60000", release},
		"DEL and a write":    {"DEL down/task", "INCR count", release},
	}
	for outcome, fail := range map[string]func(context.Context) error{"no effect": noLeader, "unknown": func(context.Context) error { return errLost }} {
		open := func(t *testing.T) storeapi.Store { return partlyDown{newMemory(t), fail} }
		for name, commands := range pipelines {
			t.Run(outcome+"/"+name, func(t *testing.T) {
				overTCPAndTLS(t, open, func(t *testing.T, c *testClient) {
					c.expect("SET job me NX PX 60000", "+OK")
					replies := c.sendAll(commands...)
					if got := replies[len(replies)-1]; !strings.HasPrefix(got, "-TRYAGAIN ") {
						t.Errorf("the last command got %s, want TRYAGAIN", got)
					}
					c.expect(release, "1") // the lock is still held, and the retry runs
				})
			})
		}
	}
}

// In a pipeline that writes no data, and behind a command of redis-semaphore, the reply decides.
func TestOnlyTryAgainStopsAPipelineBehindOtherCommands(t *testing.T) {
	const release = "DELIFEQ job me"
	pipelines := map[string][]string{
		"a read":                   {"GET down/result", release},
		"an acquisition":           {"SET down/lock me NX PX 60000", "ZREM semaphore:permits a", release},
		"a release":                {"DEL down/lock", "ZREM semaphore:permits a", release},
		"ZREM":                     {"ZREM down/semaphore:permits a", release},
		"ZREM in an earlier batch": {"ZREM down/semaphore:permits a", "PUBLISH results 1", release},
		"ZREM and a renewal":       {"ZREM down/permits a", "EVAL return(redis.call('set',KEYS[1],'me','PX',60000)and(1)) 1 job"},
		"a permit and a write":     {"EVAL return(redis.call('zadd',KEYS[1],1,'a')) 1 down/semaphore:permits", "INCR count", release},
	}
	for _, outage := range []struct {
		fail                func(context.Context) error
		first, last, exists string
	}{
		{noLeader, "-TRYAGAIN ", "-TRYAGAIN ", "1"},
		{func(context.Context) error { return errLost }, "-UNKNOWN ", "1", "0"},
		{func(ctx context.Context) error { return holdfast.Unknown(noLeader(ctx)) }, "-UNKNOWN ", "1", "0"},
	} {
		for name, commands := range pipelines {
			t.Run(strings.Trim(outage.first, "- ")+"/"+name, func(t *testing.T) {
				c := dial(t, serve(t, partlyDown{newMemory(t), outage.fail}, Options{}))
				c.expect("SET job me NX PX 60000", "+OK")
				got := c.sendAll(commands...)
				if !strings.HasPrefix(got[0], outage.first) || !strings.HasPrefix(got[len(got)-1], outage.last) {
					t.Errorf("got %q, want %q first and %q last", got, outage.first, outage.last)
				}
				if slices.Contains(commands, release) {
					c.expect("EXISTS job", outage.exists)
				}
			})
		}
	}
}

// losesRelease is a store that cannot tell whether it has changed the held lock with the given key,
// as after the death of a leader.
type losesRelease struct {
	storeapi.Store
	key string
}

func (s losesRelease) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	if slices.ContainsFunc(t.Changes, func(u storeapi.Update) bool { return u.Token.Key == s.key && u.Token.Version != 0 }) {
		return storeapi.TransactionResult{}, holdfast.Unknown(noLeader(ctx))
	}
	return s.Store.Transact(ctx, t)
}

func TestOnlyAFailedDataWriteStopsTheNextBatch(t *testing.T) {
	for first, want := range map[string]string{"SET down/result 1 PX 60000": "-TRYAGAIN ", "SET down/lock you NX PX 60000": "1"} {
		c := dial(t, serve(t, partlyDown{newMemory(t), noLeader}, Options{}))
		c.expect("SET job me NX PX 60000", "+OK")
		commands := slices.Concat([]string{first}, slices.Repeat([]string{"PING"}, maxBatch), []string{"DEL job"})
		if got := c.sendAll(commands...)[maxBatch+1]; !strings.HasPrefix(got, want) {
			t.Errorf("the release behind %q got %s, want %s", first, got, want)
		}
	}
}

// On a shared connection, other callers' commands arrive while a write is waiting for the store.
func TestCommandsThatArriveDuringAFailingWriteRun(t *testing.T) {
	waiting, sent := make(chan struct{}), make(chan struct{})
	c := dial(t, serve(t, partlyDown{newMemory(t), func(ctx context.Context) error {
		close(waiting)
		<-sent
		time.Sleep(50 * time.Millisecond) // the kernel may still be delivering the release
		return noLeader(ctx)
	}}, Options{}))
	c.expect("SET job me NX PX 60000", "+OK")
	c.send(strings.Fields("SET down/result 1 PX 60000"))
	<-waiting
	c.send([]string{"DEL", "job"})
	close(sent)
	c.receive()
	if got := c.receive(); got != "1" {
		t.Errorf("the release got %s, want 1", got)
	}
}

func TestRenewalsRunBehindACommandThatAnOutageHasFailed(t *testing.T) {
	const owned = `if redis.call("get", KEYS[1]) == ARGV[1] then `
	renew := []string{"EVAL", owned + `return redis.call("pexpire", KEYS[1], 90000) end`, "1", "job", "me"}
	renewOrRelease := []string{"EVAL", owned + `redis.call("pexpire", KEYS[1], 90000) return redis.call("del", KEYS[1]) end`, "1", "job", "me"}
	for _, between := range []string{"PING", "PUBLISH results 1"} { // PUBLISH ends the batch
		c := dial(t, serve(t, partlyDown{newMemory(t), noLeader}, Options{}))
		c.expect("SET job me NX PX 60000", "+OK")
		c.send(strings.Fields("SET down/result 1 PX 60000"), strings.Fields(between), strings.Fields("PEXPIRE job 90000"), renew, renewOrRelease)
		c.receive()
		c.receive()
		if got := []string{c.receive(), c.receive(), c.receive()}; got[0] != "1" || got[1] != "1" || !strings.HasPrefix(got[2], "-TRYAGAIN ") {
			t.Errorf("behind %s: got %q, want two renewals and TRYAGAIN", between, got)
		}
	}
}

// rueidislock renews with PEXPIREAT, and gives up its lock after one error.
func TestRenewalsWithAnAbsoluteTimeRunBehindAFailedWrite(t *testing.T) {
	until := time.Now().Add(time.Hour)
	c := dial(t, serve(t, partlyDown{newMemory(t), noLeader}, Options{}))
	c.expect("SET job me NX PX 60000", "+OK")
	got := c.sendAll("SET down/result 1 PX 60000", fmt.Sprint("EXPIREAT job ", until.Unix()), fmt.Sprint("PEXPIREAT job ", until.UnixMilli()))
	if got[1] != "1" || got[2] != "1" {
		t.Errorf("got %q, want an error and two renewals", got)
	}
}

// downFor is a store that fails a number of reads, each of them after a delay.
type downFor struct {
	storeapi.Store
	reads *atomic.Int32
	delay time.Duration
}

func (s downFor) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	if s.reads.Add(-1) >= 0 {
		time.Sleep(s.delay)
		return nil, errLost // as when a read from the Redis backend times out
	}
	return s.Store.GetMulti(ctx, keys)
}

// handsOver is a store that loses the response to its first transaction, after another owner has taken the key.
type handsOver struct {
	partlyDown
	next *testClient
}

func (s *handsOver) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	result, err := s.Store.Transact(ctx, t)
	if next := s.next; next != nil {
		s.next = nil
		next.do("SET job you NX PX 60000")
		err = holdfast.Unknown(errLost)
	}
	return result, err
}

func TestExpiryWithAnUnknownOutcomeIsNotRetried(t *testing.T) {
	shared := newMemory(t)
	other := dial(t, serve(t, shared, Options{}))
	c := dial(t, serve(t, &handsOver{partlyDown{shared, noLeader}, other}, Options{}))
	c.expect("SET job me NX PX 60000", "+OK")
	if got := c.sendAll("SET down/result 1 PX 60000", "EXPIRE job 0"); !strings.HasPrefix(got[1], "-UNKNOWN ") {
		t.Errorf("got %q, want UNKNOWN for the expiry", got)
	}
	if got := other.do("GET job"); !strings.Contains(got, "you") {
		t.Errorf("the next owner's lock has the value %s, want you", got)
	}
}

func TestReleaseFailsBehindRenewalsThatWaitForTheStore(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	store := downFor{Store: newMemory(t), reads: new(atomic.Int32), delay: maxSkipTime * 6 / 10}
	c := dial(t, serve(t, store, Options{}))
	c.expect("SET job me NX PX 60000", "+OK")
	store.reads.Store(3) // the write and both renewals
	// Each PUBLISH ends a batch.
	got := c.sendAll("INCR count", "PUBLISH results 1", "PEXPIRE job 80000", "PEXPIRE job 90000", "PUBLISH results 1", "DEL job")
	if !strings.HasPrefix(got[5], "-TRYAGAIN ") {
		t.Errorf("got %q, want TRYAGAIN for the release", got)
	}
}

func TestOrdinaryErrorsDoNotStopAPipeline(t *testing.T) {
	for code, failure := range map[string]error{
		"-WRONGTYPE ":   errWrongType,
		"-NOPERM ":      &holdfast.Error{Code: holdfast.CodeForbidden},
		"-UNSUPPORTED ": &holdfast.Error{Code: holdfast.CodeLimit},
		"-TRYAGAIN ":    errContention,
	} {
		c := dial(t, serve(t, partlyDown{newMemory(t), func(context.Context) error { return failure }}, Options{}))
		c.expect("SET job me NX PX 60000", "+OK")
		if got := c.sendAll("INCR down/count", "DEL job"); !strings.HasPrefix(got[0], code) || got[1] != "1" {
			t.Errorf("got %q, want %s and 1", got, code)
		}
	}
}

func TestFullRedisServesRenewalsAndReleasesBehindARejectedWrite(t *testing.T) {
	backend := redistest.Start(t)
	c := dial(t, serve(t, newOverRedis(t, backend), Options{}))
	c.expect("SET job me NX PX 60000", "+OK")
	backend.Do("CONFIG", "SET", "maxmemory", "1")
	got := c.sendAll("SET result 1 PX 60000", "MSET a 1 b 2", "PEXPIRE job 90000", "DEL job")
	if !strings.Contains(got[0], "OOM") || !strings.Contains(got[1], "OOM") || got[2] != "1" || got[3] != "1" {
		t.Errorf("got %q, want two OOM errors, 1 and 1", got)
	}
}

// acquisitionsDown is like partlyDown, but serves all reads, which a disconnect does not cancel.
type acquisitionsDown struct{ partlyDown }

func (s acquisitionsDown) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	return s.Store.GetMulti(ctx, keys)
}

func TestReleaseAppliesBehindACommandThatADisconnectHasCanceled(t *testing.T) {
	for _, test := range []struct {
		command string
		fail    func(context.Context) error
	}{
		{"SET down/lock me NX PX 60000", context.Cause},
		{"SET down/lock me NX PX 60000", noLeader},
		{"SET down/result 1 PX 60000", context.Cause},
		{"SET down/result 1 PX 60000", func(ctx context.Context) error { return holdfast.Unknown(context.Cause(ctx)) }},
	} {
		address := serve(t, acquisitionsDown{partlyDown{newMemory(t), func(ctx context.Context) error {
			<-ctx.Done()
			return test.fail(ctx)
		}}}, Options{})
		c, other := dial(t, address), dial(t, address)
		c.expect("SET job me NX PX 60000", "+OK")
		c.send(strings.Fields(test.command), strings.Fields("GET job"), strings.Fields("DEL job"))
		c.conn.Close()
		eventually(t, test.command+": the lock is still held, want it released", func() bool { return other.do("EXISTS job") == "0" })
	}
}

func TestRandomPipelinesStopAtAnOutage(t *testing.T) {
	seed := needs.Seed(t)
	for name, open := range everyStore {
		t.Run(name, func(t *testing.T) {
			store := &periodRecorder{Store: open(t), periods: map[string]period{}}
			c, random := dial(t, serve(t, partlyDown{store, noLeader}, Options{})), rand.New(rand.NewPCG(seed, 0))
			for range needs.Cases(30, 150) {
				length := 2 + random.IntN(11)
				failing := random.IntN(length)
				var kinds string
				var keys, commands []string
				for i := range length {
					kind, key := "RDL"[random.IntN(3)], fmt.Sprint("job/", i)
					if i == failing {
						key = "down"
					}
					choices := pipelineCommands[kind]
					kinds, keys = kinds+string(kind), append(keys, key)
					commands = append(commands, strings.Replace(choices[random.IntN(len(choices))], " KEY", " "+key, 1))
				}
				replies := c.sendAll(commands...)
				for i, key := range keys {
					ran := store.take(key) != period{}
					renews := isRenewal(strings.Fields(commands[i])[0])
					if i > failing && !renews && mustFollow(kinds, failing, i) && (ran || !strings.HasPrefix(replies[i], "-TRYAGAIN ")) {
						t.Fatalf("%q got %s, want TRYAGAIN without a call of the store, in the pipeline %q", commands[i], replies[i], commands)
					}
				}
			}
		})
	}
}
