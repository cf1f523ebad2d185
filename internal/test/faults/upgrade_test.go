package faults

import (
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/internal/test/lincheck"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/netns"
)

var previous = flag.String("previous", "", "a checkout of the previous release, as script/test-upgrade.sh builds it")

// inPrevious returns the path of a file of the previous release.
func inPrevious(path string) string { return filepath.Join(*previous, path) }

// upgradePrograms returns the binaries of the previous release and of this checkout.
func upgradePrograms(t *testing.T) (older, newer string) {
	if *previous == "" {
		t.Skip("this test needs the previous release; run it with: make test-upgrade")
	}
	needs.Program(t, "redis-tools", "redis-cli")
	return inPrevious("bin/holdfast"), programToTest(t)
}

// restartInterval is the pause before each node's restart. It gives the workload time with each mix of
// versions, and the clients time to reconnect.
const restartInterval = 20 * time.Second

// TestUpgradeOfCluster upgrades the [Production] deployment and rolls it back, as docs/upgrading.md
// describes. Clients of the previous release hold locks, wait and compete throughout.
func TestUpgradeOfCluster(t *testing.T) {
	older, newer := upgradePrograms(t)
	netns.Need(t)
	s := newTestbed(t, older)
	s.d.Clients = 3
	state := newStoredState(t, s.d, older, func(server int, args ...string) *exec.Cmd {
		connect := []string{"--tls", "--cacert", s.ca(), "-h", s.nodes[server].FullName(), "-p", "6380", "--pass", s.tokens["app"]}
		return s.ops.Command("redis-cli", append(connect, args...)...)
	})
	state.add(0)
	agents := s.previousAgents(s.nodesFrom(s.leader)...)
	checkQueue := s.queue(slices.Concat(agents, s.previousAgents(s.balancer)))
	agents = append(agents, s.redisAgent(s.clients[1]))
	checkOwners, checkCompetition := s.own(agents), s.compete(agents)

	for _, phase := range []struct{ name, program string }{{"upgrade", newer}, {"rollback", older}} {
		backup := state.backUpWithCheckpoints()
		state.checkRestored(backup, phase.program)
		underLoad(t, s.d, phase.name, func() {
			leader, err := s.d.leader(t.Context())
			s.must(err)
			for _, node := range slices.Backward(s.nodesFrom(s.network.Host(leader.Name))) { // the leader is last
				time.Sleep(restartInterval)
				replaceServer(t, state, slices.Index(s.nodes, node), phase.program)
				state.checkJobs()
			}
		})
	}
	checkCompetition()
	checkOwners()
	checkQueue()
}

// TestUpgradeOnRedisBackend upgrades three servers that share a Redis, and rolls them back.
func TestUpgradeOnRedisBackend(t *testing.T) {
	older, newer := upgradePrograms(t)
	needs.Program(t, "redis-server", "redis-server")
	d := startDeployment(t, older, "redis")
	d.Clients = 3
	if err := d.linkClients(); err != nil {
		t.Fatal(err)
	}
	state := newStoredState(t, d, older, func(server int, args ...string) *exec.Cmd {
		return exec.Command("redis-cli", append([]string{"-u", "redis://" + d.Redis[server]}, args...)...)
	})
	state.add(0)
	for _, phase := range []struct{ name, program string }{{"upgrade", newer}, {"rollback", older}} {
		underLoad(t, d, phase.name, func() {
			for server := range d.Servers {
				time.Sleep(5 * time.Second) // gives the workload time with each mix of versions
				replaceServer(t, state, server, phase.program)
			}
		})
	}
}

// previousAgents starts an agent for each Holdfast client of the previous release.
func (s *testbed) previousAgents(servers ...*netns.Host) []*agent {
	start := func(name string, args ...string) *agent {
		return s.startAgent(name+"-via-"+servers[0].Name, s.clients[0], s.clientSettings(servers...), args...)
	}
	return []*agent{
		start("go", inPrevious("bin/faults.test"), agentArgument),
		start("cli", inPrevious("bin/faults.test"), agentArgument, inPrevious("bin/holdfast")),
		start("python", "env", "PYTHONPATH="+inPrevious("clients/python"), pythonProgram(), inPrevious("internal/test/faults/agent.py")),
		start("typescript", "node", inPrevious("internal/test/faults/agent.mjs"), inPrevious("clients/typescript/dist/commonjs")),
	}
}

// replaceServer restarts the server with the given index with another binary. It then adds to the
// state through that server, and checks the locks through all servers.
func replaceServer(t *testing.T, state *storedState, server int, program string) {
	d := state.d
	p := d.process(d.Servers[server])
	t.Logf("restarting %s with %s", p.Name, program)
	state.must(errors.Join(p.UnexpectedExit(), p.Terminate()))
	d.Program = program
	state.must(p.Start(t.Context()))
	state.add(server)
	state.checkLocks(d.Servers...)
}

// underLoad calls script while the basic workload is running, and checks its history.
func underLoad(t *testing.T, d *Deployment, name string, script func()) {
	history, err := d.Round(t.Context(), Plan{Seed: *seed, Name: name, Script: script, Groups: 2, Owners: 4, Logf: t.Logf})
	if err != nil {
		t.Error(err)
	}
	verdict := lincheck.Check(history, budget())
	if err := verdict.Err(); err != nil {
		t.Error(errors.Join(fmt.Errorf("during the %s: %w", name, err), verdict.Save(d.Dir)))
	}
	if t.Failed() {
		t.FailNow()
	}
}
