package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// moveLock releases one of two locks and takes the other one.
const moveLock = `local from, to = KEYS[1], KEYS[2]
	if redis.call("exists", from) == 0 then from, to = to, from end
	redis.call("del", from)
	return redis.call("set", to, ARGV[1], "NX", "PX", 600000)`

// Scripts of Redis clients move locks from one key to another while leaders are killed. Each is carried out as a whole, or not at all:
// one of the two keys is always held.
func TestScriptIsCarriedOutAsAWholeWhileLeadersAreKilled(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	c := &nodes{t: t}
	var servers []string
	for i, id := range []string{"a", "b", "c"} {
		join := ""
		if i > 0 {
			join = c.all[0].url
		}
		node := newProcess(t, id, join)
		servers = append(servers, freeport.Address(t))
		node.args = append(node.args, "--redis-listen", servers[i])
		node.start()
		c.all = append(c.all, node)
	}
	c.awaitAll()
	first := &redisConn{address: servers[0]}
	const pairs = 24
	keys := func(i int) (string, string) { return fmt.Sprint("left-", i), fmt.Sprint("right-", i) }
	for i := range pairs {
		left, _ := keys(i)
		c.until("the first lock is taken", func() bool {
			return first.do("SET", left, "x", "PX", "600000") == "+OK"
		})
	}
	for range needs.Cases(1, 4) {
		ctx, stop := context.WithCancel(t.Context())
		var moved atomic.Int64
		var movers sync.WaitGroup
		for i := range pairs {
			left, right := keys(i)
			movers.Go(func() {
				conn := &redisConn{address: servers[i%len(servers)]}
				for ctx.Err() == nil {
					if conn.do("EVAL", moveLock, "2", left, right, "x") == "+OK" {
						moved.Add(1)
					}
				}
			})
		}
		c.until("locks move", func() bool { return moved.Load() >= 3*pairs })
		leader, _ := c.leader()
		leader.kill()
		stop()
		movers.Wait()
		leader.start()
		c.awaitAll()
		for i := range pairs {
			left, right := keys(i)
			c.until("the locks can be read", func() bool {
				held := first.do("EXISTS", left, right)
				if held == ":0" || held == ":2" {
					t.Fatalf("%s of the locks %s and %s are held; a script moves one", held[1:], left, right)
				}
				return held == ":1"
			})
		}
	}
}

// redisConn is a Redis client connection that reconnects after a failure.
type redisConn struct {
	address string
	conn    net.Conn
	answers *bufio.Reader
}

// do sends a command and returns the first line of the reply, or "" if there is no reply.
func (c *redisConn) do(words ...string) string {
	if c.conn == nil {
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			time.Sleep(20 * time.Millisecond)
			return ""
		}
		c.conn, c.answers = conn, bufio.NewReader(conn)
	}
	var command strings.Builder
	fmt.Fprintf(&command, "*%d\r\n", len(words))
	for _, word := range words {
		fmt.Fprintf(&command, "$%d\r\n%s\r\n", len(word), word)
	}
	c.conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, err := c.conn.Write([]byte(command.String()))
	var line string
	if err == nil {
		line, err = c.answers.ReadString('\n')
	}
	if err != nil {
		c.conn.Close()
		c.conn = nil
		return ""
	}
	return strings.TrimSpace(line)
}
