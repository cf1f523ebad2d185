package faults

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/netns"
)

// patience limits each wait for a condition.
const patience = time.Minute

// eventually reports whether the condition becomes true in time.
func eventually(condition func() bool) bool {
	for began := time.Now(); time.Since(began) < patience; time.Sleep(50 * time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

// needProduction ends the test unless this machine can run the [Production] deployment and all agents.
func needProduction(t *testing.T) {
	netns.Need(t)
	needs.Program(t, "haproxy", "haproxy")
	needs.Program(t, "nodejs", "node")
	if exec.Command(pythonProgram(), "-c", "import redis, sys; sys.exit(sys.version_info < (3, 11))").Run() != nil {
		needs.Missing(t, "this test needs Python 3.11 and redis-py; install them with: apt-get install python3-redis")
	}
	if _, err := os.Stat(typescriptClient); err != nil {
		needs.Missing(t, "this test needs the compiled TypeScript client; run npm ci in clients/typescript")
	}
}

// manualFile returns the code block that a page of the manual marks as the named file.
func manualFile(t *testing.T, page, name string) string {
	text, err := os.ReadFile("../../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, block, found := strings.Cut(string(text), "<!-- file: "+name+" -->\n\n```")
	if !found {
		t.Fatalf("%s has no file %s", page, name)
	}
	_, block, _ = strings.Cut(block, "\n")
	block, _, _ = strings.Cut(block, "```")
	return block
}

// startDeployment runs a deployment until the test ends. It keeps the logs of a failed test.
func startDeployment(t *testing.T, program, name string) *Deployment {
	return startDeploymentAt(t, Site{Program: program}, name)
}

// startDeploymentAt is like startDeployment, but takes a site. If the site has a directory, its files
// remain after the test.
func startDeploymentAt(t *testing.T, site Site, name string) *Deployment {
	if site.Dir == "" {
		site.Dir = dirKeptOnFailure(t)
	}
	d, err := Deployments[name](site)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return d
}

func dirKeptOnFailure(t *testing.T) string {
	dir, err := os.MkdirTemp("", "holdfast-faults-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs are in %s", dir)
		} else {
			os.RemoveAll(dir)
		}
	})
	return dir
}

// testbed is a running [Production] deployment in which one test directs agents.
type testbed struct {
	*machines
	t       *testing.T
	started []*agent

	// These are the roles of the nodes at the start. The survivor is a follower that never fails.
	leader, follower, survivor *netns.Host
	operator                   *client.Client // connects to the survivor

	deadMachine   atomic.Pointer[netns.Host] // the victim of a powerLoss outage
	stallRecovery time.Duration              // from the end of a stall until the next grant
}

func newTestbed(t *testing.T, program string) *testbed {
	return newTestbedAt(t, Site{Program: program})
}

func newTestbedAt(t *testing.T, site Site) *testbed {
	s := &testbed{t: t, machines: startDeploymentAt(t, site, Production).machines}
	via := s.d.Client()
	defer via.Close()
	s.await("the cluster has a leader and two followers", func() bool {
		cluster, err := via.Cluster(t.Context())
		followers := slices.DeleteFunc(cluster.Nodes, func(n holdfast.Node) bool { return n.Role != holdfast.RoleFollower })
		s.leader = s.network.Host(cluster.Leader)
		return err == nil && s.leader != nil && len(followers) == 2
	})
	nodes := s.nodesFrom(s.leader)
	s.follower, s.survivor = nodes[1], nodes[2]
	var err error
	// A WebSocket would close when it is idle, which would look like a broken connection.
	s.operator, err = client.Options{Patience: patience, Plain: true}.New(s.d.url(s.server(s.survivor)))
	s.must(err)
	t.Cleanup(s.operator.Close)
	t.Logf("the leader is %s", s.leader.Name)
	return s
}

func (s *testbed) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *testbed) await(what string, condition func() bool) {
	s.t.Helper()
	if !eventually(condition) {
		s.t.Fatalf("waited for %v until %s", patience, what)
	}
}

// output runs a program on a machine.
func (s *testbed) output(on *netns.Host, program string, args ...string) string {
	s.t.Helper()
	out, err := on.Command(program, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s on %s: %v: %s", program, on.Name, err, out)
	}
	return string(out)
}

// timings records how long each agent took for a step.
type timings map[string]time.Duration

// each runs a step for all agents concurrently. An error fails the test, but does not end it.
func (s *testbed) each(agents []*agent, step func(*agent) error) timings {
	s.t.Helper()
	errs, took := make([]error, len(agents)), make([]time.Duration, len(agents))
	var steps sync.WaitGroup
	for i, a := range agents {
		steps.Go(func() {
			began := time.Now()
			errs[i] = step(a)
			took[i] = time.Since(began).Round(100 * time.Millisecond)
		})
	}
	steps.Wait()
	if err := errors.Join(errs...); err != nil {
		s.t.Error(err)
	}
	result := timings{}
	for i, a := range agents {
		result[a.Name] = took[i]
	}
	return result
}

// lockAndUnlock makes each agent acquire and release a free key, and returns the time to each grant.
func (s *testbed) lockAndUnlock(agents []*agent, prefix string) timings {
	s.t.Helper()
	took := s.each(agents, func(a *agent) error { return a.hold(a.key(prefix)) })
	s.each(agents, func(a *agent) error {
		if a.report("granted", a.key(prefix)) == "" {
			return nil // already reported
		}
		return a.release(a.key(prefix))
	})
	return took
}

// operatorLock locks key until the returned function is called.
func (s *testbed) operatorLock(key, uid string) (unlock func()) {
	s.t.Helper()
	grant, err := s.operator.Lock(s.t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(key), Exp: time.Hour})
	s.must(err)
	return func() { s.must(s.operator.Release(s.t.Context(), uid, grant.Tokens...)) }
}

func (s *testbed) get(key string) holdfast.Lock {
	s.t.Helper()
	lock, err := s.operator.Get(s.t.Context(), key)
	if holdfast.ErrorCode(err) != holdfast.CodeNotFound {
		s.must(err)
	}
	return lock
}

// own makes each agent acquire a lock. The returned function checks that the agents and the cluster
// still have these locks.
func (s *testbed) own(agents []*agent) (check func()) {
	s.each(agents, func(a *agent) error { return a.hold(a.key("owned")) })
	return func() {
		s.t.Helper()
		for _, a := range agents {
			if len(s.get(a.key("owned")).Holders) == 0 {
				s.t.Errorf("%s has lost its lock", a.Name)
			}
		}
		s.each(agents, func(a *agent) error { return a.release(a.key("owned")) })
	}
}

// queue makes the agents wait for one key. The returned function frees the key, and checks that the
// agents acquire it in their original order.
func (s *testbed) queue(agents []*agent) (check func()) {
	const key = "queue"
	unlock := s.operatorLock(key, "first")
	var want []string
	for _, a := range agents {
		a.send("hold", key)
		want = append(want, a.Name)
		s.await(a.Name+" is in the queue", func() bool { return len(s.get(key).Waiters) == len(want) })
	}
	return func() {
		s.t.Helper()
		unlock()
		var got []string
		s.await("each waiter has had the lock", func() bool {
			for _, a := range agents {
				if !slices.Contains(got, a.Name) && (a.report("granted", key) != "" || a.failure(key) != nil) {
					got = append(got, a.Name)
					s.must(a.release(key))
				}
			}
			return len(got) == len(want)
		})
		if !slices.Equal(got, want) {
			s.t.Errorf("the waiters acquired the lock in the order\n%v, want\n%v", got, want)
		}
	}
}

// watch makes the agents watch a key. The returned function checks that they still receive events,
// and returns how long that took.
func (s *testbed) watch(agents []*agent) (check func() timings) {
	const key = "watched"
	announce := func(uid string) timings {
		began, took := time.Now(), timings{}
		// An agent can miss a grant while it connects, so keep making new ones.
		eventually(func() bool {
			unlock := s.operatorLock(key, uid)
			defer unlock()
			time.Sleep(300 * time.Millisecond)
			for _, a := range agents {
				s.must(a.failure(key))
				if took[a.Name] == 0 && a.report("owner", key, uid) != "" {
					took[a.Name] = time.Since(began).Round(100 * time.Millisecond)
				}
			}
			return len(took) == len(agents)
		})
		if len(took) < len(agents) {
			s.t.Fatalf("only these of %d watchers saw the owner %q: %v", len(agents), uid, took)
		}
		return took
	}
	for _, a := range agents {
		a.send("watch", key)
	}
	announce("before")
	return func() timings { return announce("after") }
}
