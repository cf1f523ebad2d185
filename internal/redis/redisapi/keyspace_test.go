package redisapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/locks/storeapi"
)

// receiveAll reads as many messages as want has lines.
func (c *testClient) receiveAll(want string) {
	c.t.Helper()
	for line := range strings.Lines(want) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		if got := c.receive(); got != line {
			c.t.Errorf("received %s, want %s", got, line)
		}
	}
}

func TestKeyspaceEventsAreThoseOfRedis(t *testing.T) {
	for name, address := range map[string]string{"Redis": "", "Holdfast": serve(t, newMemory(t), Options{})} {
		t.Run(name, func(t *testing.T) {
			events := dialRedis
			if address != "" {
				events = func(t *testing.T) *testClient { return dial(t, address) }
			}
			a := events(t)
			a.expect("CONFIG SET notify-keyspace-events KEA", "+OK")
			b := dial(t, a.conn.RemoteAddr().String())
			a.expect("PSUBSCRIBE __keyspace@*__:job", "[psubscribe __keyspace@*__:job 1]")
			a.expect("SUBSCRIBE __keyevent@0__:expired", "[subscribe __keyevent@0__:expired 2]")
			b.expect("SET job 1 PX 60000", "+OK")
			b.expect("SET other 1 PX 60000", "+OK")
			b.expect("PEXPIRE job 90000", "1")
			b.expect("DEL job", "1")
			b.expect("SETNX job 1", "1")
			b.expect("DEL job", "1")
			b.expect("SELECT 2", "+OK")
			b.expect("SET job 1 PX 50", "+OK")
			a.receiveAll(`
				[pmessage __keyspace@*__:job __keyspace@0__:job set]
				[pmessage __keyspace@*__:job __keyspace@0__:job expire]
				[pmessage __keyspace@*__:job __keyspace@0__:job expire]
				[pmessage __keyspace@*__:job __keyspace@0__:job del]
				[pmessage __keyspace@*__:job __keyspace@0__:job set]
				[pmessage __keyspace@*__:job __keyspace@0__:job del]
				[pmessage __keyspace@*__:job __keyspace@2__:job set]
				[pmessage __keyspace@*__:job __keyspace@2__:job expire]
				[pmessage __keyspace@*__:job __keyspace@2__:job expired]`)
			b.expect("SELECT 0", "+OK")
			b.expect("SET late 1 PX 50", "+OK")
			a.receiveAll("[message __keyevent@0__:expired late]")
		})
	}
}

// eventsOf maps the Redis events that differ here: every change of a value is reported as "set".
var eventsOf = map[string]string{
	"hset": "set", "hincrby": "set", "zadd": "set", "zincr": "set", "sadd": "set", "rpush": "set", "lpush": "set", "incrby": "set", "decrby": "set",
	"hdel": "set", "zrem": "set", "srem": "set", "lrem": "set", "lpop": "set", "rpop": "set", "zremrangebyscore": "set", "persist": "",
}

// Each command that writes has the same events as in Redis, in the same order for each key. A value without members is only deleted, and
// if a key that exists gets a new value and a new end, only the second is told.
func TestEventsOfEachCommandAreThoseOfRedis(t *testing.T) {
	redis := dialRedis(t)
	redis.expect("CONFIG SET notify-keyspace-events KEA", "+OK")
	receivers := map[string]*testClient{}
	addresses := map[string]string{"Redis": redis.conn.RemoteAddr().String(), "Holdfast": serve(t, newMemory(t), Options{})}
	for name, address := range addresses {
		receivers[name] = dial(t, address)
		receivers[name].expect("PSUBSCRIBE __keyspace@0__:*", "[psubscribe __keyspace@0__:* 1]")
	}
	tested, exists := map[string]bool{}, map[string]bool{}
	soon := fmt.Sprint(time.Now().Unix() + 1000)
	// The test waits for keys with this TTL (in ms) to expire. It must be well above 1 ms: Redis reads
	// its clock twice in PEXPIRE, and reports "del" instead of "expire" if the TTL elapses between the
	// two reads.
	const shortTTL = "200"
	for line := range strings.Lines(`
		SET k 1
		SET k 1
		SET k 1 EX 50
		SET k 1 EX 50
		SET k 1 EX 20
		SET k 1 XX
		SET k 2 XX EX 50
		SET k 3 XX KEEPTTL
		SET k 4 GET
		SET k 4 GET PX 90000
		SET k 5 NX
		SET new 5 NX EX 900
		GETSET k 1
		GETSET k 1
		GETSET other 1
		SETEX k 50 1
		PSETEX k 50000 1
		PSETEX k SHORT 1
		SETNX k 1
		SETNX k 1
		MSET k 1 m 2
		MSETNX n 1 o 2
		MSETNX n 1 q 2
		GETEX k
		GETEX k EX 50
		GETEX k PERSIST
		EXPIRE k 50
		PEXPIRE k 90000
		EXPIREAT k SOON
		PEXPIREAT k 1
		PEXPIRE n SHORT
		SET k 1
		PERSIST k
		GETDEL k
		INCR count
		INCR count
		INCRBY count 2
		DECR count
		HSET h a 1
		HSETNX h b 1
		HMSET h b 2
		HINCRBY h b 2
		HDEL h a
		HDEL h b
		ZADD z 1 a 2 b 3 c
		ZINCRBY z 1 a
		ZREM z a
		ZREMRANGEBYSCORE z 0 2
		ZREMRANGEBYSCORE z 0 9
		SADD s a b
		SREM s a
		SREM s b
		RPUSH l a b c d
		LPUSH l x
		LREM l 1 a
		LPOP l
		RPOP l
		RPOPLPUSH l l2
		RPOPLPUSH l l2
		BLPOP l2 1
		BRPOP l2 1
		RPUSH l a
		BRPOPLPUSH l l2 1
		DEL l2
		UNLINK m
		EVAL redis.call('hincrby',KEYS[1],'a',1)redis.call('pexpire',KEYS[1],50000) 1 h
		EVAL redis.call('hincrby',KEYS[1],'a',1)redis.call('pexpire',KEYS[1],50000) 1 h`) {
		expires := strings.Contains(line, "SHORT")
		line = strings.NewReplacer("SOON", soon, "SHORT", shortTTL).Replace(strings.TrimSpace(line))
		words := strings.Fields(line)
		if line == "" {
			continue
		}
		tested[words[0]] = true
		events := map[string][]string{}
		for name, address := range addresses {
			c := dial(t, address)
			c.do(line)
			for expires && c.do("EXISTS "+words[1]) == "1" {
				time.Sleep(time.Millisecond)
			}
			c.expect("SETNX end 1", "1")
			for {
				got := receivers[name].receive()
				fields := strings.Fields(strings.TrimSuffix(got, "]"))
				key, event := fields[2], fields[3]
				if key == "__keyspace@0__:end" {
					break
				}
				if other, differs := eventsOf[event]; differs && name == "Redis" {
					event = other
				}
				all := events[name]
				if n := len(all); event == "del" && n > 0 && all[n-1] == key+" set" {
					all = all[:n-1]
				}
				if n := len(all); event == "expire" && n > 0 && all[n-1] == key+" set" && exists[key] {
					all = all[:n-1]
				}
				if event != "" {
					events[name] = append(all, key+" "+event)
				}
			}
			slices.SortStableFunc(events[name], func(a, b string) int {
				return strings.Compare(a[:strings.IndexByte(a, ' ')], b[:strings.IndexByte(b, ' ')])
			})
			c.expect("DEL end", "1")
			receivers[name].receive()
		}
		if want, got := events["Redis"], events["Holdfast"]; !slices.Equal(got, want) {
			t.Errorf("%s: the events are %q, and those of Redis %q", line, got, want)
		}
		for _, e := range events["Redis"] {
			key, event, _ := strings.Cut(e, " ")
			exists[key] = event != "del" && event != "expired"
		}
	}
	for name, c := range commands {
		if c.effect != reads && !tested[name] && !slices.Contains([]string{"PUBLISH", "DELEX", "DELIFEQ", "DECRBY"}, name) {
			t.Errorf("%s is not tested", name)
		}
	}
}

func TestEventsThatNeverComeAreRefused(t *testing.T) {
	exchange(t, serve(t, newMemory(t), Options{}), `
		SUBSCRIBE __keyevent@0__:lpush  → -UNSUPPORTED no messages are published on this channel…
		PSUBSCRIBE __keyevent@*__:h*    → -UNSUPPORTED no messages are published on this channel…
		SUBSCRIBE __keyspace@99__:job   → -UNSUPPORTED no messages are published on this channel…
		PSUBSCRIBE __keyspace@99__:*    → -UNSUPPORTED no messages are published on this channel…
		CONFIG SET notify-keyspace-events Ex → +OK
		CONFIG GET notify-keyspace-events → [notify-keyspace-events g$xKE]
		PSUBSCRIBE __keyevent@*__:ex*   → [psubscribe __keyevent@*__:ex* 1]`)
}

func TestKeyspaceEventsNeedTheRightToLock(t *testing.T) {
	address := serve(t, newMemory(t), Options{Keyring: keyring(
		auth.Entry{Name: "billing", Grants: []auth.Grant{{Prefix: "invoice/", Verbs: auth.Lock}}},
		auth.Entry{Name: "all", Grants: []auth.Grant{{Verbs: auth.Lock}}},
	)})
	a, b := dial(t, address), dial(t, address)
	a.command("+OK", "AUTH", "token of billing")
	b.command("+OK", "AUTH", "token of all")
	a.expect("SUBSCRIBE __keyspace@0__:job", "-NOPERM…")
	a.expect("PSUBSCRIBE __keyspace@*__:job", "-NOPERM…")
	a.expect("SUBSCRIBE __keyspace@0__:invoice/1", "[subscribe __keyspace@0__:invoice/1 1]")
	a.expect("PSUBSCRIBE __keyevent@0__:*", "[psubscribe __keyevent@0__:* 2]")
	b.expect("SETNX job 1", "1")
	b.expect("SETNX invoice/1 1", "1")
	a.receiveAll(`
		[message __keyspace@0__:invoice/1 set]
		[pmessage __keyevent@0__:* __keyevent@0__:set invoice/1]`)
}

// A pattern that also matches other channels gets the events of keys, too, as far as the client may lock both.
func TestWidePatternsGetKeyspaceEvents(t *testing.T) {
	address := serve(t, newMemory(t), Options{Keyring: keyring(
		auth.Entry{Name: "billing", Grants: []auth.Grant{{Prefix: "invoice/", Verbs: auth.Lock}, {Prefix: "_", Verbs: auth.Lock}}},
		auth.Entry{Name: "all", Grants: []auth.Grant{{Verbs: auth.Lock}}},
	)})
	a, b, c := dial(t, address), dial(t, address), dial(t, address)
	a.command("+OK", "AUTH", "token of all")
	b.command("+OK", "AUTH", "token of billing")
	c.command("+OK", "AUTH", "token of all")
	a.expect("PSUBSCRIBE *", "[psubscribe * 1]")
	b.expect("PSUBSCRIBE *", "-NOPERM…")
	b.expect("PSUBSCRIBE _*", "[psubscribe _* 1]")
	b.expect("PSUBSCRIBE __key*", "[psubscribe __key* 2]")
	c.expect("SETNX job 1", "1")
	c.expect("SETNX invoice/1 1", "1")
	a.receiveAll(`
		[pmessage * __keyspace@0__:job set]
		[pmessage * __keyevent@0__:set job]
		[pmessage * __keyspace@0__:invoice/1 set]
		[pmessage * __keyevent@0__:set invoice/1]`)
	c.expect("PUBLISH __key 1", "3") // such a message does not wait for the events before it
	a.receiveAll("[pmessage * __key 1]")
	for range 6 {
		if got := b.receive(); strings.Contains(got, "job") {
			t.Errorf("received %s", got)
		}
	}
}

func TestPatternsOfKeyspaceEvents(t *testing.T) {
	for pattern, want := range map[string]bool{
		"*": true, "*:done": true, "_*": true, "__key????e@*": true, "[_]_keyevent@0__:del": true, `\__keyspace@0__:*`: true, "__key*": true,
		"job*": false, "?o*": false, "__keys:*": false, "__keyspace": false, "": false,
	} {
		if got := (subscription{pattern, true}).followsKeys(); got != want {
			t.Errorf("%s: got %v, want %v", pattern, got, want)
		}
	}
}

// leaderless is a service whose event streams can be interrupted. It does not resend missed events.
type leaderless struct {
	storeapi.Store
	watched atomic.Int32
	breakUp chan struct{}
	proceed chan struct{}
}

func (s *leaderless) Watch(ctx context.Context, _ holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	if s.watched.Add(1) > 1 {
		<-s.proceed
		return s.Store.Watch(ctx, holdfast.WatchRequest{})
	}
	return func(yield func(holdfast.Event, error) bool) {
		<-s.breakUp
		yield(holdfast.Event{}, holdfast.Unavailable(nil, "the leader has changed"))
	}, nil
}

// A client that waits for one key learns that it is free, even if the release has happened during a change of the leader. Others
// are disconnected, as they are when Redis fails.
func TestMissedEventsAreMadeUpFor(t *testing.T) {
	service := &leaderless{Store: newMemory(t), breakUp: make(chan struct{}), proceed: make(chan struct{})}
	address := serve(t, service, Options{})
	one, all, b := dial(t, address), dial(t, address), dial(t, address)
	b.expect("SET job 1 PX 60000", "+OK")
	one.expect("PSUBSCRIBE __keyspace*:job", "[psubscribe __keyspace*:job 1]")
	all.expect("PSUBSCRIBE __keyspace*", "[psubscribe __keyspace* 1]")
	close(service.breakUp)
	b.expect("DEL job", "1")
	close(service.proceed)
	if got := one.receive(); got != "[pmessage __keyspace*:job __keyspace@0__:job del]" {
		t.Errorf("received %s", got)
	}
	all.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.Copy(io.Discard, all.lines); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a client that has missed events is still connected")
	}
}

// The server follows events only while a client needs them.
func TestEventsAreFollowedWhileAClientNeedsThem(t *testing.T) {
	b := newBroker(newMemory(t), time.Minute)
	k := &b.keyspace
	for range 2 {
		if err := k.begin(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if k.end(); k.stop == nil {
		t.Error("no events are followed for the second subscription")
	}
	if k.end(); k.stop != nil {
		t.Error("events are followed without a subscription")
	}
}

// A key may have letters that are not ASCII, and in the name of a channel no character is special.
func TestSubscriptionToOneKey(t *testing.T) {
	for to, want := range map[subscription]int{
		{"__keyspace@0__:job", false}: 1, {"__keyspace@0__:täglich", false}: 1, {"__keyspace@2__:job[1]*", false}: 1, {"__keyspace@0__:a:b", false}: 1,
		{"__keyspace@*__:täglich", true}: databases, {"__keyspace@0__:job*", true}: 0, {"__keyspace@*__:*", true}: 0, {"__keyspace@*", true}: 0,
		{"__keyevent@0__:del", false}: 0,
	} {
		if got, _ := to.locks(); len(got) != want {
			t.Errorf("%+v: the locks are %q, want %d", to, got, want)
		}
	}
}
