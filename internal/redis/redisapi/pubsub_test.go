package redisapi

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/access/auth"
)

func TestMessages(t *testing.T) {
	address := serve(t, newMemory(t), Options{})
	a, b := dial(t, address), dial(t, address)
	a.expect("SUBSCRIBE news other", "[subscribe news 1]")
	if got := a.receive(); got != "[subscribe other 2]" {
		t.Fatalf("the second answer is %s", got)
	}
	a.expect("PSUBSCRIBE job:*:done", "[psubscribe job:*:done 3]")
	a.expect("GET job", "-ERR Can't execute 'get'…")
	a.expect("PING", "[pong ]")
	b.expect("PUBLISH news hello", "1")
	b.expect("PUBLISH job:7:done yes", "1")
	b.expect("PUBLISH job:7 no", "0")
	for _, want := range []string{"[message news hello]", "[pmessage job:*:done job:7:done yes]"} {
		if got := a.receive(); got != want {
			t.Errorf("received %s, want %s", got, want)
		}
	}
	a.expect("UNSUBSCRIBE", "[unsubscribe news 2]")
	if got := a.receive(); got != "[unsubscribe other 1]" {
		t.Fatalf("the second answer is %s", got)
	}
	b.expect("PUBLISH news hello", "0")
	a.expect("PUNSUBSCRIBE job:*:done", "[punsubscribe job:*:done 0]")
	a.expect("PING", "+PONG")
}

// Servers tell each other of new elements in lists, over channels of their own.
func TestPatternMatchesOnlyMessagesOfClients(t *testing.T) {
	address := serve(t, newMemory(t), Options{})
	a, b := dial(t, address), dial(t, address)
	a.expect("PSUBSCRIBE [^_]*", "[psubscribe [^_]* 1]")
	b.expect("RPUSH permits 1", "1")
	b.expect("PUBLISH news hello", "1")
	if got := a.receive(); got != "[pmessage [^_]* news hello]" {
		t.Errorf("received %q", got)
	}
}

func TestMessagesKeepTheirOrder(t *testing.T) {
	address := serve(t, newMemory(t), Options{})
	a, b := dial(t, address), dial(t, address)
	a.expect("SUBSCRIBE news", "[subscribe news 1]")
	var commands [][]string
	for i := range 500 {
		commands = append(commands, []string{"PUBLISH", "news", fmt.Sprint(i)})
	}
	b.send(commands...)
	for i := range commands {
		if got, want := a.receive(), fmt.Sprintf("[message news %d]", i); got != want {
			t.Fatalf("received %s, want %s", got, want)
		}
	}
}

// A script publishes only if it has changed the locks.
func TestScriptPublishes(t *testing.T) {
	address := serve(t, newMemory(t), Options{})
	a, b := dial(t, address), dial(t, address)
	a.expect("SUBSCRIBE free", "[subscribe free 1]")
	const release = `if redis.call("GET", KEYS[1]) == ARGV[1] then redis.call("DEL", KEYS[1]) redis.call("PUBLISH", "free", KEYS[1]) return 1 end return 0`
	b.expect("SET job me NX PX 30000", "+OK")
	if got := b.eval(release, "job", "|", "you") + b.eval(release, "job", "|", "me"); got != "01" {
		t.Fatalf("the releases answered %s", got)
	}
	if got := a.receive(); got != "[message free job]" {
		t.Errorf("received %s", got)
	}
}

func TestSlowSubscriberIsDisconnected(t *testing.T) {
	address := serve(t, newMemory(t), Options{})
	slow, b := dial(t, address), dial(t, address)
	slow.expect("SUBSCRIBE news", "[subscribe news 1]")
	text := strings.Repeat("x", 10_000)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		b.send([]string{"PUBLISH", "news", text})
		if b.receive() == "0" {
			return
		}
	}
	t.Error("a client that does not read still has its subscription")
}

func TestClientWaitsForAnElement(t *testing.T) {
	address := serve(t, newMemory(t), Options{})
	a, b := dial(t, address), dial(t, address)
	a.expect("BLPOP signal 0.01", "(no list)")
	a.send([]string{"BLPOP", "signal", "30"})
	b.expect("LPUSH signal 1", "1")
	if got := a.receive(); got != "[signal 1]" {
		t.Errorf("received %s", got)
	}
	b.expect("EXISTS signal", "0")
}

// Libraries hand a lock to the next client through a list, so that clients get it in the order in which they have asked.
func TestElementGoesToTheClientThatHasWaitedLongest(t *testing.T) {
	var reads atomic.Int32
	s := New(interruptedRead{newMemory(t), func() { reads.Add(1) }}, Options{})
	address := listen(t, s)
	waiting := func(list string) int {
		s.broker.mu.Lock()
		defer s.broker.mu.Unlock()
		return len(s.broker.waiting[list])
	}
	var clients []*testClient
	for i, command := range []string{"BLPOP signal 30", "BLPOP other signal 30", "BRPOPLPUSH signal signal2 30", "BRPOP signal 30", "BLPOP signal2 30"} {
		c := dial(t, address)
		clients = append(clients, c)
		before := reads.Load()
		c.send(strings.Fields(command))
		// The client is blocked only once its first attempt has found the lists empty.
		for waiting("signal")+waiting("signal2") <= i || reads.Load() == before {
			time.Sleep(time.Millisecond)
		}
	}
	c := dial(t, address)
	c.expect("RPUSH signal 1 2", "2")
	for i, want := range []string{"[signal 1]", "[signal 2]"} {
		if got := clients[i].receive(); got != want {
			t.Errorf("client %d received %s, want %s", i+1, got, want)
		}
	}
	clients[2].conn.Close()
	c.expect("RPUSH signal 3", "1")
	if got := clients[3].receive(); got != "[signal 3]" {
		t.Errorf("after a client had left, the next one received %s", got)
	}
	c.expect("RPUSH signal2 4", "1")
	if got := clients[4].receive(); got != "[signal2 4]" {
		t.Errorf("received %s", got)
	}
}

func TestChannelsNeedTheRightToLock(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{Keyring: keyring(
		auth.Entry{Name: "billing", Grants: []auth.Grant{{Prefix: "invoice/", Verbs: auth.Lock}}},
	)}))
	c.expect("SUBSCRIBE invoice/1", "-NOAUTH…")
	c.command("+OK", "AUTH", "token of billing")
	c.expect("PUBLISH invoice/1 free", "0")
	c.expect("PUBLISH other free", "-NOPERM…")
	c.expect("SUBSCRIBE other", "-NOPERM…")
	c.expect("PSUBSCRIBE *", "-NOPERM…")
	c.expect("PSUBSCRIBE invoice/*", "[psubscribe invoice/* 1]")
}

func TestPatternNeedsTheRightToAllItsChannels(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{Keyring: keyring(
		auth.Entry{Name: "web", Grants: []auth.Grant{{Verbs: auth.Lock}, {Prefix: "invoice/"}}},
	)}))
	c.command("+OK", "AUTH", "token of web")
	c.expect("PSUBSCRIBE *", "-NOPERM…")
	c.expect("PSUBSCRIBE inv*", "-NOPERM…")
	c.expect("PSUBSCRIBE job/*", "[psubscribe job/* 1]")
}

func TestSubscriptionEndsWithTheRightToIt(t *testing.T) {
	grants := func(verbs auth.Verbs) []auth.Grant { return []auth.Grant{{Prefix: "job/", Verbs: verbs}} }
	for name, test := range map[string]struct {
		subscribe string
		next      []auth.Entry
		ends      bool
	}{
		"no token":             {"SUBSCRIBE job/1", nil, true},
		"no right":             {"SUBSCRIBE job/1", []auth.Entry{{Name: "web", Grants: grants(auth.Check)}}, true},
		"no right for pattern": {"PSUBSCRIBE job/*", []auth.Entry{{Name: "web", Grants: grants(auth.Check)}}, true},
		"another right":        {"SUBSCRIBE job/1", []auth.Entry{{Name: "web", Grants: grants(auth.Lock | auth.Check)}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			publisher := auth.Entry{Name: "publisher", Grants: grants(auth.Lock)}
			ring := keyring(publisher, auth.Entry{Name: "web", Grants: grants(auth.Lock)})
			address := serve(t, newMemory(t), Options{Keyring: ring})
			subscriber, b := dial(t, address), dial(t, address)
			subscriber.command("+OK", "AUTH", "token of web")
			subscriber.command("[", strings.Fields(test.subscribe)...)
			b.command("+OK", "AUTH", "token of publisher")
			b.expect("PUBLISH job/1 before", "1")
			subscriber.receive()
			ring.Replace(fileWith(append(test.next, publisher)...))
			if test.ends {
				b.expect("PUBLISH job/1 after", "0")
				if text, err := io.ReadAll(subscriber.lines); err != nil || len(text) > 0 {
					t.Errorf("received %q, %v; want the end of the connection", text, err)
				}
				return
			}
			b.expect("PUBLISH job/1 after", "1")
			if got := subscriber.receive(); !strings.HasSuffix(got, "job/1 after]") {
				t.Errorf("received %s", got)
			}
		})
	}
}
