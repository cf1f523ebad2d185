package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// Clients in several languages increase a number in one file, over each store.
func TestRedisClientsExcludeEachOther(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	programs := buildRedisPrograms(t)
	for name, race := range map[string]func(t *testing.T){
		"memory":         func(t *testing.T) { programs.raceOnOneServer(t, "-N") },
		"disk":           func(t *testing.T) { programs.raceOnOneServer(t, "--data-dir", t.TempDir()) },
		"killed leaders": programs.raceWhileLeadersAreKilled,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			race(t)
		})
	}
}

func (p *redisPrograms) raceOnOneServer(t *testing.T, store ...string) {
	server, redis := freeport.Address(t), freeport.Address(t)
	_, port, _ := net.SplitHostPort(server)
	only := &process{t: t, id: "only", url: "http://" + server}
	only.args = slices.Concat([]string{"serve", "-H", "127.0.0.1", "-p", port, "--redis-listen", redis}, store)
	only.start()
	t.Cleanup(only.kill)
	c := &nodes{t: t, all: []*process{only}}
	c.awaitRedis(redis)
	p.check(t, redis, redis)
	p.race(t, 3, []string{redis}, func() {})
	c.expectNoLocks()
}

func (p *redisPrograms) raceWhileLeadersAreKilled(t *testing.T) {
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
	p.check(t, servers[0], servers[1])
	p.race(t, 12, servers, func() {
		leader, _ := c.leader()
		leader.kill()
		time.Sleep(time.Second)
		leader.start()
		c.awaitAll()
	})
	c.expectNoLocks()
}

// awaitRedis waits until the only server accepts Redis clients.
func (c *nodes) awaitRedis(address string) {
	c.t.Helper()
	c.until("the server accepts Redis clients", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// expectNoLocks fails the test if a client has left a lock behind. Keys that only notify other
// clients may linger for a second.
func (c *nodes) expectNoLocks() {
	c.t.Helper()
	locks := c.client(0, client.Options{})
	var page holdfast.Page
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		var err error
		if page, err = locks.List(c.t.Context(), holdfast.ListRequest{}); err != nil {
			c.t.Fatal(err)
		}
		if len(page.Locks) == 0 {
			return
		}
	}
	c.t.Errorf("locks were left behind: %+v", page.Locks)
}

// redisPrograms are the commands of programs that lock with Redis libraries.
type redisPrograms struct {
	checks     [][]string // PROGRAM HOST PORT PORT: takes, extends and releases locks; most use the second port, too
	races      [][]string // PROGRAM DIRECTORY SECONDS HOST:PORT…: see testdata/clients/race.py
	semaphores []string   // like races, but with semaphore permits instead of a lock, and without a file
}

// buildRedisPrograms builds the programs, and installs what they need.
func buildRedisPrograms(t *testing.T) redisPrograms {
	t.Helper()
	const python = "/usr/bin/python3" // which has Debian's packages
	testdata := filepath.Join("..", "..", "internal", "redis", "redisapi", "testdata")
	client := func(interpreter, name string) []string {
		return []string{interpreter, filepath.Join(testdata, "clients", name)}
	}
	node := func(modules string) func(name string) []string {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(filepath.Join(testdata, modules))); err != nil {
			t.Fatal(err)
		}
		runIn(t, dir, "npm", "ci", "--silent", "--ignore-scripts", "--no-audit", "--no-fund")
		return func(name string) []string { return []string{"node", filepath.Join(dir, name)} }
	}
	plain, medusa := node("node"), node("medusa")
	goClient := filepath.Join(t.TempDir(), "race")
	runIn(t, filepath.Join("..", "..", "internal", "test", "goclients"), "go", "build", "-o", goClient, "./race")
	return redisPrograms{
		checks: [][]string{
			client(python, "redis-py.py"), client(python, "redisson.py"), client(python, "signals.py"), client(python, "objects.py"),
			client("php", "phpredis.php"), client("php", "symfony.php"), client("ruby", "redis-rb.rb"),
			plain("redlock.js"), plain("node-redis.js"), plain("semaphore.js"), plain("ioredfour.js"), medusa("locking.js"),
		},
		races: [][]string{
			client(python, "race.py"), client(python, "redisson-race.py"), client(python, "libraries-race.py"),
			client("php", "race.php"), client("php", "symfony-race.php"), client("ruby", "race.rb"),
			plain("race.js"), medusa("race.js"), {goClient},
		},
		semaphores: plain("semaphore-race.js"),
	}
}

func runIn(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	command := exec.Command(name, args...)
	command.Dir = dir
	command.Env = append(command.Environ(), "CGO_ENABLED=0") // shares the build cache with make build
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

// check runs the checks with two servers, which may be the same.
func (p *redisPrograms) check(t *testing.T, server, other string) {
	t.Helper()
	host, port, _ := net.SplitHostPort(server)
	_, otherPort, _ := net.SplitHostPort(other)
	t.Run("check", func(t *testing.T) {
		for _, words := range p.checks {
			t.Run(filepath.Base(words[1]), func(t *testing.T) {
				t.Parallel()
				runIn(t, "", words[0], slices.Concat(words[1:], []string{host, port, otherPort})...)
			})
		}
	})
}

// race runs the competing programs for the given number of seconds, calling disturb repeatedly
// meanwhile.
func (p *redisPrograms) race(t *testing.T, seconds int, servers []string, disturb func()) {
	t.Helper()
	dir := t.TempDir()
	start := func(words []string) *racer {
		r := &racer{Cmd: exec.CommandContext(t.Context(), words[0], slices.Concat(words[1:], []string{dir, fmt.Sprint(seconds)}, servers)...)}
		r.Stdout, r.Stderr = &r.said, &r.said
		if err := r.Start(); err != nil {
			t.Fatal(err)
		}
		return r
	}
	semaphores := start(p.semaphores)
	var racers []*racer
	for _, words := range p.races {
		racers = append(racers, start(words))
	}
	for end := time.Now().Add(time.Duration(seconds) * time.Second); time.Now().Before(end); {
		disturb()
	}
	if semaphores.result(t) == 0 {
		t.Error("no client had a permit of the semaphore")
	}
	sum := 0
	for _, r := range racers {
		sum += r.result(t)
	}
	count, err := os.ReadFile(filepath.Join(dir, "count"))
	if err != nil || strings.TrimSpace(string(count)) != fmt.Sprint(sum) || sum < 10 {
		t.Errorf("the number in the file is %s (%v), want %d, and 10 at least", count, err, sum)
	}
}

// racer is one competing program.
type racer struct {
	*exec.Cmd
	said strings.Builder
}

// result waits for the program to exit and returns how many times it acquired the lock.
func (r *racer) result(t *testing.T) (counted int) {
	t.Helper()
	err := r.Wait()
	var overlaps int
	if _, unread := fmt.Sscan(r.said.String(), &counted, &overlaps); err != nil || unread != nil || overlaps != 0 {
		t.Errorf("%v: got %v and %q, want a count, and no overlaps", r.Args, err, r.said.String())
	}
	return counted
}
