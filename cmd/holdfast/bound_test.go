package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// startNodesWithBindGrace starts three nodes with the given --bind-grace.
func startNodesWithBindGrace(t *testing.T, grace string) *nodes {
	t.Helper()
	c, join := &nodes{t: t}, ""
	for _, id := range []string{"a", "b", "c"} {
		p := newProcess(t, id, join)
		p.args = append(p.args, "--bind-grace", grace)
		p.start()
		c.all = append(c.all, p)
		join = c.all[0].url
	}
	c.awaitAll()
	return c
}

// startRedisServersWithBindGrace starts two servers on one Redis with the given --bind-grace.
func startRedisServersWithBindGrace(t *testing.T, grace string) *nodes {
	t.Helper()
	c, redis := &nodes{t: t}, redistest.Start(t)
	for _, id := range []string{"a", "b"} {
		address := freeport.Address(t)
		_, port, _ := net.SplitHostPort(address)
		p := &process{t: t, id: id, url: "http://" + address, args: []string{
			"serve", "-H", "127.0.0.1", "-p", port, "--redis-url", redis.URL(), "--bind-grace", grace,
		}}
		t.Cleanup(p.kill)
		p.start()
		c.all = append(c.all, p)
	}
	return c
}

// lockBound locks keys for an hour as the owner "owner", and binds them to a new connection to p.
// Closing the connection has the same effect on the server as the owner's death.
func (c *nodes) lockBound(p *process, keys ...string) (socket *websocket.Conn) {
	c.t.Helper()
	request := map[string]any{"id": 1, "op": "lock", "uid": "owner", "keys": keys, "exp": time.Hour.Milliseconds(), "bind": true}
	c.until(p.id+" accepts a WebSocket", func() bool {
		var err error
		socket, _, err = websocket.DefaultDialer.Dial("ws"+strings.TrimPrefix(p.url, "http")+"/stream", nil)
		return err == nil
	})
	c.t.Cleanup(func() { socket.Close() })
	socket.SetReadDeadline(time.Now().Add(testTimeout))
	c.until(p.id+" grants the bound lock", func() bool {
		var response struct{ Status int }
		if err := socket.WriteJSON(request); err != nil {
			c.t.Fatal(err)
		}
		if err := socket.ReadJSON(&response); err != nil {
			c.t.Fatal(err)
		}
		return response.Status == 200
	})
	return socket
}

// holdersOf returns the holders of key.
func holdersOf(t *testing.T, locks *client.Client, key string) []holdfast.Holder {
	t.Helper()
	lock, err := locks.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	return lock.Holders
}

func TestShortRenewalThroughAnotherServerKeepsBoundLock(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for name, start := range map[string]func(t *testing.T, grace string) *nodes{
		"cluster": startNodesWithBindGrace,
		"Redis":   startRedisServersWithBindGrace,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, "10s")
			other, err := client.Options{Patience: testTimeout}.New(c.all[1].url)
			if err != nil {
				t.Fatal(err)
			}
			defer other.Close()
			// The server decides about both locks in the same pass, so the release of the abandoned
			// lock marks the end of the grace period.
			untilConclusive(t, func(suffix string) bool {
				renewed, abandoned := "renewed"+suffix, "abandoned"+suffix
				socket := c.lockBound(c.all[0], renewed, abandoned)
				token := holdfast.Token{Key: renewed, Version: holdersOf(t, other, renewed)[0].Version}
				term := c.term(other)
				socket.Close()
				released := false
				c.until("the abandoned lock is released", func() bool {
					released = len(holdersOf(t, other, abandoned)) == 0
					_, err := other.Extend(t.Context(), holdfast.ExtendRequest{UID: "owner", Tokens: []holdfast.Token{token}, Exp: time.Minute})
					if err != nil {
						t.Fatalf("a renewal through the other server: got %v, want success", err)
					}
					return released || c.term(other) != term
				})
				if released && len(holdersOf(t, other, renewed)) != 1 {
					t.Error("the renewed lock was released, want it to be held")
				}
				return released
			})
		})
	}
}

// A new leader reports every lock as just renewed. That must not count as a renewal by an owner
// whose connection closed during the election.
func TestBoundLockIsReleasedIfItsOwnerDiesWithTheLeader(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	c := startNodesWithBindGrace(t, "1s")
	untilConclusive(t, func(suffix string) bool {
		key := "job" + suffix
		leader, others := c.leader()
		survivor, err := client.Options{Patience: testTimeout}.New(others[0].url)
		if err != nil {
			t.Fatal(err)
		}
		defer survivor.Close()
		socket := c.lockBound(others[0], key)
		termBefore := c.term(survivor)
		leader.kill()
		socket.Close()

		released := false
		for end := time.Now().Add(testTimeout); !released && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			released = len(holdersOf(t, survivor, key)) == 0
		}
		if released {
			return true
		}
		if c.term(survivor) == termBefore+1 {
			t.Fatalf("the dead owner's lock is still held after %v and one election, want it to be released", testTimeout)
		}
		leader.start()
		c.awaitAll()
		return false
	})
}

// term returns the Raft term that locks reports, or 0 if the servers are not a cluster.
func (c *nodes) term(locks *client.Client) uint64 {
	c.t.Helper()
	if c.all[0].link == nil {
		return 0
	}
	view, err := locks.Cluster(context.Background())
	if err != nil {
		c.t.Fatal(err)
	}
	return view.Term
}

// untilConclusive calls scenario with a new key suffix until it returns true. A leader change
// during the grace period keeps a bound lock by design, and a stalled machine can cause such a
// change. The scenario must return false only if it has observed an unplanned election.
func untilConclusive(t *testing.T, scenario func(suffix string) bool) {
	t.Helper()
	const attempts = 5
	for i := range attempts {
		if scenario(fmt.Sprint("-", i)) {
			return
		}
	}
	t.Fatalf("the bound lock was not released in %d attempts, each with an unplanned election", attempts)
}
