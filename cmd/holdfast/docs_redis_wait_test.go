package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
)

// These tests run wait.py of docs/redis-compatibility.md. Its work is to print a line, so a full
// pipe on its standard output makes the work last until the test reads from the pipe.

// redisWaitExample is a running wait.py.
type redisWaitExample struct {
	*exec.Cmd
	server *nodes
	redis  string   // the address of the server's Redis port
	stdout *os.File // the read end of the pipe
	stderr logtest.Log
}

// fullStdoutPipe returns a pipe on which the next write blocks.
func fullStdoutPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	fd := int(w.Fd())
	if err := syscall.SetNonblock(fd, true); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{4096, 1} {
		for err = nil; err == nil; {
			_, err = syscall.Write(fd, make([]byte, size))
		}
		if !errors.Is(err, syscall.EAGAIN) {
			t.Fatal(err)
		}
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		t.Fatal(err)
	}
	return r, w
}

// startRedisWaitExample starts a server and wait.py, and returns when wait.py holds its lock.
func startRedisWaitExample(t *testing.T) *redisWaitExample {
	t.Helper()
	needs.Packages(t, "python3-redis")
	api, redis := freeport.Address(t), freeport.Address(t)
	only := &process{t: t, id: "only", args: []string{"serve", "-N", "-H", "127.0.0.1", "-p", portOf(api), "--redis-listen", redis}}
	only.start()
	t.Cleanup(only.kill)
	e := &redisWaitExample{server: &nodes{t: t}, redis: redis}
	e.server.awaitRedis(redis)

	script := filepath.Join(t.TempDir(), "wait.py")
	writeFile(t, script, strings.ReplaceAll(exampleFiles(t, "docs/redis-compatibility.md")["wait.py"], "localhost:6380", redis))
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	t.Cleanup(cancel)
	r, w := fullStdoutPipe(t)
	defer w.Close()
	e.Cmd = exec.CommandContext(ctx, "/usr/bin/python3", "-u", script) // -u makes print write immediately
	e.stdout, e.Stdout, e.Stderr = r, w, &e.stderr
	if err := e.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		e.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", e.Cmd, e.stderr.String())
		}
	})
	e.server.until("wait.py holds the lock", func() bool { return redisReply(redis, "EXISTS job:import") == ":1" })
	return e
}

// finishWork lets the work succeed, and waits until wait.py has exited with status 0.
func (e *redisWaitExample) finishWork(t *testing.T) {
	t.Helper()
	out, err := io.ReadAll(e.stdout)
	if got := strings.TrimLeft(string(out), "\x00"); got != "importing\n" || err != nil {
		t.Errorf("got the output %q and the error %v, want %q", got, err, "importing\n")
	}
	if err := e.Wait(); err != nil {
		t.Errorf("got %v, want status 0", err)
	}
}

// loseLock shortens the lock's TTL, and lets a rival take the key once the lock has expired. It
// returns a function that checks that the rival still holds the key.
func (e *redisWaitExample) loseLock(t *testing.T) (checkRival func()) {
	t.Helper()
	if got := redisReply(e.redis, "PEXPIRE job:import 200"); got != ":1" {
		t.Fatalf("PEXPIRE returned %q, want :1", got)
	}
	e.server.until("a rival takes the expired lock", func() bool { return redisReply(e.redis, "SET job:import rival NX EX 3600") == "+OK" })
	return func() {
		t.Helper()
		if got := redisReply(e.redis, "DELEX job:import IFEQ rival"); got != ":1" {
			t.Errorf("the rival's release returned %q, want :1 because it still holds the lock", got)
		}
	}
}

func TestRedisWaitExampleReleasesItsLockWithoutAWarning(t *testing.T) {
	t.Parallel()
	e := startRedisWaitExample(t)
	e.finishWork(t)
	if got := e.stderr.String(); got != "" {
		t.Errorf("got %q on stderr, want nothing", got)
	}
	if got := redisReply(e.redis, "EXISTS job:import"); got != ":0" {
		t.Errorf("EXISTS returned %q afterwards, want :0", got)
	}
}

func TestRedisWaitExampleWarnsOfAnExpiredLock(t *testing.T) {
	t.Parallel()
	e := startRedisWaitExample(t)
	checkRival := e.loseLock(t)
	e.finishWork(t)
	if got, want := e.stderr.String(), "the lock may have expired during the work"; !strings.Contains(got, want) {
		t.Errorf("got %q on stderr, want %q", got, want)
	}
	checkRival()
}

func TestRedisWaitExampleReportsTheErrorOfItsWorkAfterAnExpiry(t *testing.T) {
	t.Parallel()
	e := startRedisWaitExample(t)
	checkRival := e.loseLock(t)
	e.stdout.Close()
	err := e.Wait()
	if got, want := e.stderr.String(), "BrokenPipeError: [Errno 32] Broken pipe\n"; err == nil || !strings.HasSuffix(got, want) {
		t.Errorf("got %v and %q on stderr, want a failure that ends with %q", err, got, want)
	}
	checkRival()
}
