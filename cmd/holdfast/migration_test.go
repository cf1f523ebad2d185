package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/logtest"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// These tests follow docs/migrate-from-redis.md, and the procedures for running Redis clients in
// docs/redis-compatibility.md and docs/load-balancers.md, with the code on those pages.
//
// A worker is a program that repeatedly takes a lock and increments the Redis key "counter" with a
// separate read and write, so that increments are lost unless workers exclude each other. It also
// counts its increments atomically in the key "increments". Its argument selects the locks: redis,
// both, holdfast, both-native, holdfast-native or, in Python, both-without-ttl. It prints a dot for
// each increment, and exits when its standard input is closed.

// workerPrograms holds the command line of the worker in each language.
type workerPrograms struct{ python, node, golang []string }

// exampleFiles returns the code blocks of a page that are marked as files, by file name.
func exampleFiles(t *testing.T, path string) map[string]string {
	t.Helper()
	p, err := readPage(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, b := range p.blocks {
		if b.file != "" {
			files[b.file] = strings.Join(b.text, "\n") + "\n"
		}
	}
	return files
}

func copyDir(t *testing.T, to, from string) {
	t.Helper()
	if err := os.CopyFS(to, os.DirFS(filepath.Join("../..", from))); err != nil {
		t.Fatal(err)
	}
}

// installPythonWorker returns a directory with the worker sources and the guide's examples, and the
// command line of the Python worker.
func installPythonWorker(t *testing.T) (dir string, command []string) {
	t.Helper()
	needs.Packages(t, "python3-redis")
	dir = t.TempDir()
	copyDir(t, dir, "cmd/holdfast/testdata/migration")
	copyDir(t, filepath.Join(dir, "holdfast_lock"), "clients/python/holdfast_lock")
	for name, text := range exampleFiles(t, "docs/migrate-from-redis.md") {
		writeFile(t, filepath.Join(dir, name), text)
	}
	return dir, []string{"/usr/bin/python3", filepath.Join(dir, "worker.py")}
}

// installRedlock installs ioredis and node-redlock in dir.
func installRedlock(t *testing.T, dir string) {
	t.Helper()
	needs.Program(t, "npm", "npm")
	for _, name := range []string{"package.json", "package-lock.json"} {
		writeFile(t, filepath.Join(dir, name), readFile(t, "internal/redis/redisapi/testdata/node/"+name))
	}
	runIn(t, dir, "npm", "ci", "--silent", "--ignore-scripts", "--no-audit", "--no-fund")
}

// redlockExampleForHAProxy returns the guide's locks.mjs without the options that its comment tells
// users of the HAProxy sample to omit.
func redlockExampleForHAProxy(t *testing.T) string {
	const comment = "  // Omit these three options with the HAProxy sample or a single server.\n"
	t.Helper()
	example := exampleFiles(t, "docs/migrate-from-redis.md")["locks.mjs"]
	before, after, _ := strings.Cut(example, comment)
	lines := strings.SplitAfterN(after, "\n", 4)
	if len(lines) < 4 {
		t.Fatalf("want the comment %q and three options in locks.mjs, got:\n%s", comment, example)
	}
	return before + lines[3]
}

// installWorkers installs the workers in all languages, with the guide's settings for HAProxy.
func installWorkers(t *testing.T) workerPrograms {
	t.Helper()
	dir, python := installPythonWorker(t)
	installRedlock(t, dir)
	writeFile(t, filepath.Join(dir, "locks.mjs"), redlockExampleForHAProxy(t))

	// The TypeScript client is built in a copy, because its own tests replace its dist directory.
	typescript := filepath.Join(dir, "clients", "typescript")
	copyDir(t, filepath.Join(typescript, "src"), "clients/typescript/src")
	for _, name := range []string{"package.json", "package-lock.json", "build.js", "tsconfig.json", "tsconfig.commonjs.json", "../../LICENSE"} {
		writeFile(t, filepath.Join(typescript, name), readFile(t, filepath.Join("clients/typescript", name)))
	}
	runIn(t, typescript, "npm", "run", "--silent", "build")
	if err := os.Symlink(typescript, filepath.Join(dir, "node_modules", "holdfast-client")); err != nil {
		t.Fatal(err)
	}

	golang := filepath.Join(dir, "worker")
	runIn(t, "../../internal/test/goclients", "go", "build", "-o", golang, "./migration")
	return workerPrograms{python: python, node: []string{"node", filepath.Join(dir, "worker.mjs")}, golang: []string{golang}}
}

// worker is a running worker program.
type worker struct {
	cmd       *exec.Cmd
	stdin     io.Closer
	dots, log logtest.Log
	exited    chan struct{}
	err       error // the result of Wait; valid once exited is closed
}

// fleet is a set of workers that share a counter in a real Redis.
type fleet struct {
	t        *testing.T
	cluster  *redisCluster
	redis    *redistest.Server
	locksURL string // for workers that start from now on
	programs [][]string
	workers  []*worker // one for each program
}

// startFleet starts one worker for each program, all in the same mode.
func startFleet(t *testing.T, c *redisCluster, mode string, programs ...[]string) *fleet {
	f := &fleet{t: t, cluster: c, redis: redistest.Start(t), locksURL: "redis://" + c.address, programs: programs}
	f.redis.Do("MSET", "counter", "0", "increments", "0")
	for _, program := range programs {
		f.workers = append(f.workers, f.start(program, mode))
	}
	f.awaitProgress()
	return f
}

func (f *fleet) start(program []string, mode string) *worker {
	f.t.Helper()
	w := &worker{cmd: exec.CommandContext(f.t.Context(), program[0], program[1:]...), exited: make(chan struct{})}
	w.cmd.Args = append(w.cmd.Args, mode)
	w.cmd.Env = []string{
		"REDIS_URL=" + f.redis.URL(), "REDIS_ADDR=" + f.redis.Addr(), "LOCKS_URL=" + f.locksURL, "LOCKS_ADDR=" + f.cluster.address,
		"HOLDFAST_SERVER=" + strings.Join(f.cluster.urls(0), ","),
	}
	w.cmd.Stdout, w.cmd.Stderr = &w.dots, &w.log
	stdin, err := w.cmd.StdinPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	w.stdin = stdin
	if err := w.cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	go func() {
		defer close(w.exited)
		w.err = w.cmd.Wait()
	}()
	f.t.Cleanup(func() {
		<-w.exited
		if log := w.log.String(); log != "" {
			f.t.Logf("%s:\n%s", w.cmd, log)
		}
	})
	return w
}

func (w *worker) hasExited() bool {
	select {
	case <-w.exited:
		return true
	default:
		return false
	}
}

// stop lets a worker finish its increment and exit.
func (f *fleet) stop(w *worker) {
	f.t.Helper()
	w.stdin.Close()
	f.cluster.until(w.cmd.String()+" exits", w.hasExited)
	if w.err != nil {
		f.t.Fatalf("%s: %v", w.cmd, w.err)
	}
}

// awaitProgress waits until every worker has made two more increments.
func (f *fleet) awaitProgress() {
	f.t.Helper()
	var targets []int
	for _, w := range f.workers {
		targets = append(targets, len(w.dots.String())+2)
	}
	for i, w := range f.workers {
		f.cluster.until(w.cmd.String()+" makes progress", func() bool { return w.hasExited() || len(w.dots.String()) >= targets[i] })
		if w.hasExited() {
			f.t.Fatalf("%s exited early: %v", w.cmd, w.err)
		}
	}
}

// replace restarts worker i in another mode, and lets the fleet run.
func (f *fleet) replace(i int, mode string) {
	f.t.Helper()
	f.stop(f.workers[i])
	f.workers[i] = f.start(f.programs[i], mode)
	f.awaitProgress()
}

// deploy replaces the workers one at a time, as a rolling deployment does.
func (f *fleet) deploy(mode string) {
	f.t.Helper()
	for i := range f.workers {
		f.replace(i, mode)
	}
}

// counts returns a consistent reading of the counter and of the number of increments.
func (f *fleet) counts() (counter, increments int) {
	f.t.Helper()
	reply := f.redis.Do("MGET", "counter", "increments")
	if _, err := fmt.Sscan(reply, &counter, &increments); err != nil {
		f.t.Fatalf("MGET returned %s: %v", strconv.Quote(reply), err)
	}
	return counter, increments
}

// stopAndCheck stops the workers, and checks that the counter is exact.
func (f *fleet) stopAndCheck() {
	f.t.Helper()
	for _, w := range f.workers {
		f.stop(w)
	}
	counter, increments := f.counts()
	f.t.Logf("the counter is %d after %d increments", counter, increments)
	if counter != increments {
		f.t.Errorf("%d increments were lost, want none", increments-counter)
	}
}

func TestMigrationFromRedis(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	programs := installWorkers(t)
	for _, test := range []struct {
		name, both, holdfast string
		programs             [][]string
	}{
		{"Redis port", "both", "holdfast", [][]string{programs.python, programs.node, programs.golang, programs.python}},
		{"Holdfast clients", "both-native", "holdfast-native", [][]string{programs.python, programs.node, programs.golang}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := startRedisCluster(t)
			h := c.startHAProxy(t, deployFile(t, "haproxy.cfg"))
			f := startFleet(t, c, "redis", test.programs...)
			f.deploy(test.both)
			f.deploy(test.holdfast)

			restart := func(node *process) {
				f.awaitProgress()
				node.start()
				c.awaitAll()
				h.await(node.id, "UP")
			}
			leader, _ := c.leader()
			leader.kill()
			restart(leader)
			for _, node := range c.all {
				node.terminate()
				restart(node)
			}

			f.deploy(test.both)
			f.deploy("redis")
			f.stopAndCheck()
		})
	}

	t.Run("increments are lost without the step that takes both locks", func(t *testing.T) {
		c := startRedisCluster(t)
		c.startHAProxy(t, deployFile(t, "haproxy.cfg"))
		f := startFleet(t, c, "redis", programs.python, programs.python)
		f.replace(0, "holdfast")
		c.until("an increment is lost", func() bool {
			counter, increments := f.counts()
			return counter < increments
		})
	})
}

func TestRollbackToRedisWithLocksWithoutATTL(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	_, python := installPythonWorker(t)
	c := startRedisCluster(t)
	c.startHAProxy(t, deployFile(t, "haproxy.cfg"))
	f := startFleet(t, c, "holdfast", python, python)
	f.deploy("both-without-ttl")
	f.deploy("redis")
	f.stopAndCheck()
}

func TestRedisClientsKeepRunningWhileTokensAndTLSAreEnabled(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	_, python := installPythonWorker(t)
	c := startRedisCluster(t)
	runIn(t, c.dir, "sh", "-ec", `
		holdfast cert ca --dir .
		holdfast cert server --dir . server localhost 127.0.0.1 n1.locks.internal n2.locks.internal n3.locks.internal
		cat server.pem server-key.pem >locks.pem
		holdfast token new --auth-file auth.json --grant =lock worker >worker.token`)
	token, err := os.ReadFile(filepath.Join(c.dir, "worker.token"))
	if err != nil {
		t.Fatal(err)
	}
	credentials := "default:" + strings.TrimSpace(string(token))

	// The guide adds these lines in two reloads. Having them from the start gives the same routing.
	lines, tlsAddress := exampleFiles(t, "docs/load-balancers.md"), freeport.Address(t)
	h := c.startHAProxy(t, strings.NewReplacer(":6381", tlsAddress, "/etc/haproxy/", c.dir+"/").Replace(strings.NewReplacer(
		"frontend redis_locks\n", "frontend redis_locks\n"+lines["haproxy-bind.cfg"],
		"server one 10.0.0.1:6380", lines["haproxy-servers.cfg"]+"server one 10.0.0.1:6380",
	).Replace(deployFile(t, "haproxy.cfg"))))

	f := startFleet(t, c, "holdfast", python, python)
	restartNodes := func(entrySuffix string, args ...string) {
		for _, node := range c.all {
			node.terminate()
			h.await(node.id, "DOWN")
			node.args = append(node.args, args...)
			node.start()
			h.await(node.id+entrySuffix, "UP")
			f.awaitProgress()
		}
	}

	f.locksURL = "redis://" + credentials + "@" + c.address
	f.deploy("holdfast")
	restartNodes("", "--auth-file", filepath.Join(c.dir, "auth.json"))
	c.until("a client without a token is rejected", func() bool { return strings.HasPrefix(redisReply(c.address, "PING"), "-NOAUTH") })

	restartNodes("-tls", "--tls-cert", filepath.Join(c.dir, "server.pem"), "--tls-key", filepath.Join(c.dir, "server-key.pem"))
	f.locksURL = "rediss://" + credentials + "@" + tlsAddress + "?ssl_ca_certs=" + filepath.Join(c.dir, "ca.pem")
	f.deploy("holdfast")
	f.stopAndCheck()
}
