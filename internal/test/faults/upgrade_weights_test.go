package faults

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// These tests check that a server up to 1.3 never counts a weight as 1.

var beforeWeights = flag.String("before-weights", "", "the binary of version 1.3, as script/test-upgrade.sh builds it")

// weightPrograms returns the binaries of version 1.3 and of this checkout.
func weightPrograms(t *testing.T) (older, newer string) {
	if *beforeWeights == "" {
		t.Skip("this test needs version 1.3; run it with: make test-upgrade")
	}
	return *beforeWeights, programToTest(t)
}

// ramPermits returns a request for some of the 64 permits of the key ram.
func ramPermits(uid string, weight int32) holdfast.LockRequest {
	return holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{{Key: "ram", Mode: holdfast.Shared, Weight: weight, Limit: 64}}, Exp: time.Hour}
}

// directClient returns a client that sends each request once, to one server.
func directClient(t *testing.T, url string) *client.Client {
	via, err := client.Options{Patience: -1, Plain: true}.New(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(via.Close)
	return via
}

// awaitFirstWeight retries a weighted request until it is granted. On the Redis backend, that can
// take a minute after the last heartbeat of an earlier server.
func awaitFirstWeight(t *testing.T, via *client.Client, req holdfast.LockRequest) holdfast.Grant {
	t.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		grant, err := via.Lock(t.Context(), req)
		if err == nil {
			return grant
		}
		if holdfast.ErrorCode(err) != holdfast.CodeUnavailable || time.Since(began) > time.Minute+patience {
			t.Fatalf("the first weight: %v", err)
		}
	}
}

// wantWeightRejected checks that a weighted request fails with an error code and a reason.
func wantWeightRejected(t *testing.T, via *client.Client, code holdfast.Code, reason string) {
	t.Helper()
	var err error
	rejected := eventually(func() bool { // a cluster may still be electing a leader
		_, err = via.Lock(t.Context(), ramPermits("rejected", 40))
		return err == nil || holdfast.ErrorCode(err) == code && strings.Contains(err.Error(), reason)
	})
	if !rejected || err == nil {
		t.Fatalf("a weight: got %v, want the code %s and %q", err, code, reason)
	}
}

func TestUpgradeOfClusterToWeights(t *testing.T) {
	older, newer := weightPrograms(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	installed := filepath.Join(t.TempDir(), "holdfast") // the binary with which nodes start
	install := func(program string) {
		t.Helper()
		must(os.RemoveAll(installed))
		must(os.Symlink(program, installed))
	}
	install(older)
	d := startDeployment(t, installed, "cluster-3")
	replace := func(p *Process, program string) {
		t.Helper()
		must(p.Terminate())
		install(program)
		must(p.Start(t.Context()))
	}
	last, err := d.leader(t.Context())
	must(err)
	var upgraded []*client.Client
	for _, url := range d.Servers {
		if p := d.process(url); p != last {
			replace(p, newer)
			upgraded = append(upgraded, directClient(t, url))
		} else {
			wantWeightRejected(t, directClient(t, url), holdfast.CodeInvalid, `unknown field "weight"`)
		}
	}
	wantAllToSay := func(reason string) {
		t.Helper()
		for _, via := range upgraded {
			wantWeightRejected(t, via, holdfast.CodeUnavailable, "node "+last.Name+" "+reason)
		}
	}
	wantAllToSay("runs an earlier version") // as the leader
	must(last.Terminate())
	wantAllToSay("is unreachable")
	replace(last, older)
	wantAllToSay("runs an earlier version") // as a follower

	replace(last, newer)
	awaitFirstWeight(t, upgraded[0], ramPermits("heavy", 40))
	replace(last, newer) // the node is ready once it has the leader's log
	_, err = d.run("backup --output weighted --server " + d.Servers[0])
	must(err)
	if _, err := (Site{Program: older, Dir: d.Dir}).run("restore weighted --data-dir restored"); !strings.Contains(fmt.Sprint(err), "newer version") {
		t.Errorf("version 1.3 restores a backup with a weight: got %v, want an error about a newer version", err)
	}

	must(last.Terminate())
	install(older)
	last.SetMayExit(true) // the test expects the exit
	err = last.Start(t.Context())
	log, readErr := os.ReadFile(last.Log())
	if err == nil || !strings.Contains(string(log), "newer version") {
		t.Errorf("version 1.3 starts on level 5: got %v, want an error about a newer version in %s", errors.Join(err, readErr), last.Log())
	}
	replace(last, newer)
}

// mixedServers is a server of version 1.3 and a current one, which reach one Redis through a proxy.
type mixedServers struct {
	t            *testing.T
	redis        *redistest.Server
	proxy        *redistest.Proxy
	older, newer mixedServer

	heavy   holdfast.Grant
	granted chan error // the result of the waiting request
}

type mixedServer struct {
	*Process
	url string
	via *client.Client
}

// startMixedServers starts the older server first, so that its lease script is in charge, as after a
// rolling upgrade.
func startMixedServers(t *testing.T) *mixedServers {
	older, newer := weightPrograms(t)
	needs.Program(t, "redis-server", "redis-server")
	m := &mixedServers{t: t, redis: redistest.Start(t)}
	m.proxy = redistest.NewProxy(t, m.redis)
	m.older, m.newer = m.start("older", older), m.start("newer", newer)
	wantWeightRejected(t, m.older.via, holdfast.CodeInvalid, `unknown field "weight"`)
	wantWeightRejected(t, m.newer.via, holdfast.CodeUnavailable, "an earlier version was running")
	return m
}

func (m *mixedServers) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *mixedServers) start(name, program string) mixedServer {
	d := &Deployment{Site: Site{Program: program, Dir: m.t.TempDir()}}
	p, err := d.serve(name, "--redis-url", m.proxy.URL())
	m.must(err)
	m.t.Cleanup(func() {
		p.Kill()
		if log, err := os.ReadFile(p.Log()); err == nil && m.t.Failed() {
			m.t.Logf("the log of the %s server:\n%s", name, log)
		}
	})
	m.must(p.Start(m.t.Context()))
	return mixedServer{p, d.Servers[0], directClient(m.t, d.Servers[0])}
}

// useWeights takes all permits, and queues a request for 40 more. A server that counted holders
// would find 63 free permits.
func (m *mixedServers) useWeights() {
	m.heavy = awaitFirstWeight(m.t, m.newer.via, ramPermits("heavy", 64))
	waiter, err := client.Options{Patience: patience, Plain: true}.New(m.newer.url)
	m.must(err)
	m.t.Cleanup(waiter.Close)
	m.granted = make(chan error, 1)
	go func() {
		req := ramPermits("waiter", 40)
		req.Wait = 10 * time.Minute
		_, err := waiter.Lock(m.t.Context(), req)
		m.granted <- err
	}()
	m.wantState("heavy has 64, waiter waits for 40")
}

// wantState waits until the newer server describes the key ram in the given words.
func (m *mixedServers) wantState(want string) {
	m.t.Helper()
	var got []string
	var err error
	if !eventually(func() bool {
		var lock holdfast.Lock
		lock, err = m.newer.via.Get(m.t.Context(), "ram")
		got = nil
		for _, h := range lock.Holders {
			got = append(got, fmt.Sprint(h.UID, " has ", h.Weight))
		}
		for _, w := range lock.Waiters {
			got = append(got, fmt.Sprint(w.UID, " waits for ", w.Weight))
		}
		return strings.Join(got, ", ") == want
	}) {
		m.t.Fatalf("got the state %q, %v, want %q", got, err, want)
	}
}

// probeOlder keeps asking the older server for one permit, which it must not grant, until stop is
// called. The requests may be sent while that server is paused.
func (m *mixedServers) probeOlder() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var probes sync.WaitGroup
	for i := range 4 {
		probes.Go(func() {
			for ctx.Err() == nil {
				if _, err := m.older.via.Lock(ctx, ramPermits(fmt.Sprint("probe-", i), 0)); err == nil {
					m.t.Error("the older server has granted a permit although all permits are taken")
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	stop = func() {
		cancel()
		probes.Wait()
	}
	m.t.Cleanup(stop)
	return stop
}

// checkOlderIsLockedOut checks that the older server serves nothing, and has damaged nothing.
func (m *mixedServers) checkOlderIsLockedOut() {
	ctx := m.t.Context()
	stop := m.probeOlder()
	m.wantState("heavy has 64, waiter waits for 40")
	var err error
	if !eventually(func() bool {
		_, err = m.older.via.Check(ctx, []string{"free"})
		return slices.ContainsFunc([]string{"WRONGTYPE", "NEWLEVEL"}, func(code string) bool { return strings.Contains(fmt.Sprint(err), code) })
	}) {
		m.t.Fatalf("a check at the older server: got %v, want an error from Redis", err)
	}

	// While the newer server is paused, only the older one could expire this lock and examine the queues.
	_, err = m.newer.via.Lock(ctx, holdfast.LockRequest{UID: "brief", Keys: holdfast.Keys("brief"), Exp: time.Second})
	m.must(err)
	m.newer.Pause()
	time.Sleep(2500 * time.Millisecond)
	_, err = m.older.via.Lock(ctx, holdfast.LockRequest{UID: "late", Keys: holdfast.Keys("free"), Exp: time.Hour})
	m.newer.Resume()
	stop()
	if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
		m.t.Errorf("a free key at the older server: got %v, want unavailable", err)
	}
	if m.older.Ready(ctx) == nil {
		m.t.Error("the older server is ready")
	}

	m.wantState("heavy has 64, waiter waits for 40")
	_, err = m.newer.via.Lock(ctx, holdfast.LockRequest{UID: "next", Keys: holdfast.Keys("brief", "free"), Exp: time.Hour, Wait: patience})
	m.must(err)
	m.must(m.newer.via.Release(ctx, "heavy", m.heavy.Tokens...))
	m.must(<-m.granted)
	m.wantState("waiter has 40")
}

// detachedReplica returns a promoted replica that has all writes up to now, and none of the later ones.
func (m *mixedServers) detachedReplica() *redistest.Server {
	replica := redistest.StartReplica(m.t, m.redis, 0)
	m.redis.Do("SET", "last write", "1")
	redistest.Eventually(m.t, "the replica has all writes", func() bool { return replica.Do("EXISTS", "last write") == "1" })
	replica.Do("REPLICAOF", "NO", "ONE")
	return replica
}

func (m *mixedServers) failOver(to *redistest.Server) {
	m.proxy.To(to)
	m.proxy.Cut()
}

// pauseOlder pauses the older server while a client waits there for a permit, and returns when
// Redis has forgotten that server.
func (m *mixedServers) pauseOlder() {
	ctx := m.t.Context()
	blocker, err := m.older.via.Lock(ctx, holdfast.LockRequest{UID: "blocker", Keys: holdfast.Keys("ram"), Exp: time.Hour})
	m.must(err)
	sleeper, done := ramPermits("sleeper", 0), make(chan struct{})
	sleeper.Wait = 10 * time.Minute
	m.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		if _, err := m.older.via.Lock(ctx, sleeper); err == nil {
			m.t.Error("the older server has granted a permit to its waiter")
		}
	}()
	m.wantState("blocker has 0, sleeper waits for 0")
	m.older.Pause()
	for began := time.Now(); m.redis.Do("ZCARD", "{holdfast}:present") != "1"; time.Sleep(time.Second) {
		if time.Since(began) > time.Minute+patience {
			m.t.Fatal("Redis still has a heartbeat of the paused server")
		}
	}
	m.must(m.newer.via.Release(ctx, "blocker", blocker.Tokens...))
}

func TestUpgradeOnRedisToWeights(t *testing.T) {
	weightPrograms(t)
	run := func(name string, scenario func(m *mixedServers)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMixedServers(t)
			scenario(m)
			m.checkOlderIsLockedOut()
		})
	}
	run("older server starts late", func(m *mixedServers) {
		m.must(m.older.Terminate())
		m.useWeights()
		m.probeOlder()
		m.must(m.older.launch())
	})
	run("older server wakes from a long pause", func(m *mixedServers) {
		m.pauseOlder()
		m.useWeights()
		m.probeOlder()
		m.older.Resume()
	})
	run("failover to a replica that has the level", func(m *mixedServers) {
		m.must(m.older.Terminate())
		m.useWeights()
		m.must(m.older.launch())
		m.probeOlder()
		m.failOver(m.detachedReplica())
	})
	run("failover to a replica that lacks the level", func(m *mixedServers) {
		m.must(m.older.Terminate())
		replica := m.detachedReplica()
		m.useWeights()
		m.must(m.older.launch())
		m.probeOlder()
		m.failOver(replica)
	})
	run("older server is first at a replica that lacks the level", func(m *mixedServers) {
		m.pauseOlder()
		replica := m.detachedReplica()
		term := replica.Do("HGET", "{holdfast}:term", "name")
		m.useWeights()
		m.probeOlder()
		m.newer.Pause()
		m.failOver(replica)
		m.older.Resume()
		redistest.Eventually(m.t, "the older server begins a term", func() bool { return replica.Do("HGET", "{holdfast}:term", "name") != term })
		m.newer.Resume()
	})
}
