package faults

import (
	"flag"
	"testing"
	"time"

	"holdfast/internal/test/netns"
)

var runProduction = flag.Bool("production", false, "enable the tests of make test-production")

// needIdleMachine skips the test unless -production is set.
func needIdleMachine(t *testing.T) {
	if !*runProduction {
		t.Skip("this test needs the machine to itself; run it with: make test-production")
	}
}

// TestProduction checks that the recommended setup is uneventful while it is healthy, and that one
// failure costs no healthy client its lock or its queue position. It logs how long clients take to
// recover. Servers and clients use their default timeouts, so other tests must not run beside it.
func TestProduction(t *testing.T) {
	needIdleMachine(t)
	needProduction(t)
	program := programToTest(t)
	for name, run := range map[string]func(*testbed){
		"healthy":                       staysUneventful,
		"name server and leader die":    survivesNameServerAndLeader,
		"node changes its address":      findsMovedNode,
		"first address is dead":         skipsDeadFirstAddress,
		"peer port is blocked":          survivesBlockedPeerPort,
		"path heals after the failover": discardsAbandonedRequests,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newTestbed(t, program))
		})
	}
}

// lossTime is how long after a failure a client that has not recovered has lost its lock and its
// queue position. It exceeds an election plus the default TTL.
const lossTime = 15 * time.Second

// populate starts owners and waiters on each of the given nodes, and a redis-py owner. They make no
// other calls, which could help them to notice a failure. The returned function checks that they
// have kept their locks and queue positions.
func (s *testbed) populate(nodes ...*netns.Host) (check func()) {
	owners := []*agent{s.redisAgent(s.clients[0])}
	var waiters []*agent
	for _, node := range nodes {
		owners = append(owners, s.agents(s.clients[0], node)...)
		waiters = append(waiters, s.agents(s.clients[0], node)...)
	}
	checkOwners, checkQueue := s.own(owners), s.queue(waiters)
	time.Sleep(5 * time.Second) // lets the owners renew, and the leader replicate the queue
	return func() {
		s.t.Helper()
		checkOwners()
		checkQueue()
	}
}

// connectedAgents returns agents that have already made calls through the given node.
func (s *testbed) connectedAgents(via *netns.Host) []*agent {
	agents := s.agents(s.clients[1], via)
	s.lockAndUnlock(agents, "first")
	s.lockAndUnlock(agents, "second") // a client may open its stream only after its first call
	return agents
}

// wantNoTimeout logs the timings, and checks that no agent recovered only by waiting for a timeout
// of at least the given length.
func (s *testbed) wantNoTimeout(what string, took timings, timeout time.Duration) {
	s.t.Helper()
	s.t.Logf("%s: %v", what, took)
	for name, duration := range took {
		if duration >= timeout {
			s.t.Errorf("%s: %s took %v, want less than %v", what, name, duration, timeout)
		}
	}
}

func survivesNameServerAndLeader(s *testbed) {
	check := s.populate(s.leader, s.follower)
	s.must(s.nameServers[0].PowerOff())
	s.t.Logf("first lock of a new client: %v", s.lockAndUnlock(s.agents(s.clients[1], s.follower), "new"))
	s.must(s.powerOff(s.leader))
	time.Sleep(lossTime)
	check()
}

func findsMovedNode(s *testbed) {
	agents := s.agentsOf(s.clients[0], s.follower)
	s.lockAndUnlock(agents, "before")
	s.must(s.powerOff(s.follower))
	s.must(s.follower.ChangeAddr())
	began := time.Now()
	s.must(s.powerOn(s.t.Context(), s.follower))
	s.t.Logf("the moved node was ready after %v", time.Since(began).Round(100*time.Millisecond))
	s.t.Logf("next lock: %v", s.lockAndUnlock(agents, "moved"))
	s.must(s.powerOff(s.leader)) // the quorum now depends on the moved node
	s.operatorLock("quorum", "operator")
}

func skipsDeadFirstAddress(s *testbed) {
	const dialTimeout = 5 * time.Second
	s.must(s.powerOff(s.follower))
	s.wantNoTimeout("first lock of a new client", s.lockAndUnlock(s.agents(s.clients[0], s.follower), "new"), dialTimeout)
}

// The leader's own connections keep working, so it stays in office, but neither follower can
// forward requests to it.
func survivesBlockedPeerPort(s *testbed) {
	check := s.populate(s.follower, s.leader)
	callers := s.connectedAgents(s.follower)
	s.must(s.leader.Drop("tcp dport 7000"))
	settled := time.After(lossTime)
	s.t.Logf("next lock: %v", s.lockAndUnlock(callers, "after"))
	<-settled
	s.must(s.leader.Drop()) // the checks go through a follower
	check()
}

// After an orderly close, the kernel keeps retransmitting a request that its client has abandoned.
func discardsAbandonedRequests(s *testbed) {
	agents, machine := s.connectedAgents(s.follower), s.clients[1]
	s.must(s.follower.Drop(netns.From(machine)))
	s.t.Logf("next lock: %v", s.lockAndUnlock(agents, "abandoned"))
	s.must(s.follower.Drop())
	relocked := map[string]bool{}
	look := func() {
		for _, a := range agents {
			if !relocked[a.Name] && len(s.get(a.key("abandoned")).Holders) > 0 {
				relocked[a.Name] = true
				s.t.Errorf("the key that %s has released is locked again", a.Name)
			}
		}
	}
	s.await("no closed connection has data left to send", func() bool {
		unsent := s.output(machine, "ss", "-Htn", "state", "fin-wait-1", "dst", s.follower.Addr().String())
		time.Sleep(time.Second) // lets the node execute what it has received
		look()
		return unsent == ""
	})
}
