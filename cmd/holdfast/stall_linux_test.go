package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// A client sends an unlock to a stopped server, gives up, and locks again as the same owner over
// another connection. When the server continues, the unlock must not end the second lock.
func TestLateUnlockAfterAStallDoesNotEndANewerLock(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	for name, store := range map[string]func(t *testing.T) []string{
		"memory": func(*testing.T) []string { return []string{"--store", "memory"} },
		"disk":   func(t *testing.T) []string { return []string{"--data-dir", t.TempDir()} },
		"redis":  func(t *testing.T) []string { return []string{"--redis-url", redistest.Start(t).URL()} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			httpAddress, redisAddress := freeport.Address(t), freeport.Address(t)
			_, port, _ := net.SplitHostPort(httpAddress)
			server := &process{t: t, id: "only", url: "http://" + httpAddress}
			server.args = slices.Concat([]string{"serve", "-H", "127.0.0.1", "-p", port, "--redis-listen", redisAddress}, store(t))
			server.start()
			t.Cleanup(server.kill)
			c := &nodes{t: t, all: []*process{server}}
			locks := c.clientOf(server)
			c.until("the server is ready", func() bool {
				_, err := locks.Check(t.Context(), []string{"ready"})
				return err == nil
			})
			for round := range 24 {
				dial := func() stallClient { return &httpStallClient{dialRaw(t, httpAddress)} }
				if round%2 == 1 {
					dial = func() stallClient { return &redisStallClient{dialRaw(t, redisAddress)} }
				}
				// The unlock or the lock may come on a connection that the server has not accepted yet.
				unlockIsNew, lockIsNew, closes := round/2%3 == 1, round/2%3 == 2, round < 12
				key := fmt.Sprint("job", round)
				first, second := dial(), dial()
				for _, client := range []stallClient{first, second} {
					client.sendLock(key)
					client.receive()
				}
				before, err := locks.Get(t.Context(), key)
				if err != nil || len(before.Holders) != 1 {
					t.Fatalf("round %d: got %+v and error %v, want one holder", round, before, err)
				}

				c.stop(server)
				if unlockIsNew {
					first = dial()
				}
				first.sendUnlock(holdfast.Token{Key: key, Version: before.Holders[0].Version})
				if closes {
					first.Close()
				}
				if lockIsNew {
					second = dial()
				}
				second.sendLock(key)
				if err := server.Process.Signal(syscall.SIGCONT); err != nil {
					t.Fatal(err)
				}
				second.receive()

				var after holdfast.Lock
				c.until("the unlock has been applied", func() bool {
					after, err = locks.Get(t.Context(), key)
					return err == nil && (len(after.Holders) == 0 || after.Holders[0].Version != before.Holders[0].Version)
				})
				if len(after.Holders) == 0 {
					t.Errorf("round %d (%T): the late unlock has ended the newer lock", round, first)
				}
			}
		})
	}
}

// stop stops a process, and waits until all its threads have stopped.
func (c *nodes) stop(p *process) {
	c.t.Helper()
	if err := p.Process.Signal(syscall.SIGSTOP); err != nil {
		c.t.Fatal(err)
	}
	c.until("the server has stopped", func() bool {
		dir := fmt.Sprintf("/proc/%d/task/", p.Process.Pid)
		threads, err := os.ReadDir(dir)
		return err == nil && !slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
			status, err := os.ReadFile(dir + thread.Name() + "/status")
			return err != nil || !strings.Contains(string(status), "State:\tT")
		})
	})
}

// stallClient is one connection of the owner "me".
type stallClient interface {
	io.Closer
	sendLock(key string)
	sendUnlock(token holdfast.Token)
	receive() // fails the test unless the response reports success
}

type rawConn struct {
	net.Conn
	t       *testing.T
	replies *bufio.Reader
}

func dialRaw(t *testing.T, address string) rawConn {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	return rawConn{conn, t, bufio.NewReader(conn)}
}

func (c rawConn) write(text string) {
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Fatal(err)
	}
}

type httpStallClient struct{ rawConn }

func (c *httpStallClient) post(path, body string) {
	c.write(fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body))
}

func (c *httpStallClient) sendLock(key string) {
	c.post("/lock", fmt.Sprintf(`{"uid":"me","keys":%q,"exp":600000}`, key))
}

func (c *httpStallClient) sendUnlock(token holdfast.Token) {
	c.post("/unlock", fmt.Sprintf(`{"uid":"me","tokens":[{"key":%q,"version":%d}]}`, token.Key, token.Version))
}

func (c *httpStallClient) receive() {
	response, err := http.ReadResponse(c.replies, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
		c.t.Fatalf("got %s %s and error %v, want status 200", response.Status, body, err)
	}
}

type redisStallClient struct{ rawConn }

func (c *redisStallClient) eval(script, key string) {
	c.write(fmt.Sprintf("*5\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n1\r\n$%d\r\n%s\r\n$2\r\nme\r\n", len(script), script, len(key), key))
}

func (c *redisStallClient) sendLock(key string) {
	c.eval(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], 600000) end
		return redis.call("set", KEYS[1], ARGV[1], "NX", "PX", 600000) and 1 or 0`, key)
}

func (c *redisStallClient) sendUnlock(token holdfast.Token) {
	c.eval(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`, token.Key)
}

func (c *redisStallClient) receive() {
	if reply, err := c.replies.ReadString('\n'); err != nil || reply != ":1\r\n" {
		c.t.Fatalf("got %q and error %v, want 1", reply, err)
	}
}
