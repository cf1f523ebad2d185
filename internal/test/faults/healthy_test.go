package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/internal/test/netns"
)

// healthyTime exceeds every timeout and heartbeat interval on a connection.
const healthyTime = 130 * time.Second

// staysUneventful runs a light load without faults.
func staysUneventful(s *testbed) {
	s.must(os.WriteFile(filepath.Join(s.d.Dir, "prometheus.token"), []byte(s.tokens["prometheus"]), 0o600))
	s.must(os.Link(s.ca(), filepath.Join(s.d.Dir, "ca.pem")))
	checkAlerts := startPrometheus(s.t, s.d.Dir, s.ops, manualFile(s.t, "high-availability.md", "prometheus.yml"), len(s.nodes))

	// The clients on the first machine keep their connections. Those on the second come and go.
	var steady []*agent
	for _, via := range []*netns.Host{s.leader, s.follower, s.balancer} {
		steady = append(steady, s.agents(s.clients[0], via)...)
	}
	busy := append(s.agents(s.clients[1], s.balancer), s.redisAgent(s.clients[1]))
	checkOwners := s.own(append([]*agent{s.redisAgent(s.clients[0])}, steady...))
	checkQueue, checkWatchers := s.queue(steady), s.watch(steady)
	checkLogs, term := s.followLogs(), s.term()

	calls := 0
	load := func(duration time.Duration) {
		for began := time.Now(); time.Since(began) < duration && !s.t.Failed(); time.Sleep(time.Second) {
			calls++
			s.lockAndUnlock(busy, fmt.Sprint("load/", calls))
		}
	}
	const warmUp = 20 * time.Second // some connections open only for the first renewal or ping
	load(warmUp)
	before := s.connections()
	load(healthyTime - warmUp)
	after := s.connections()
	for _, connection := range before {
		if !slices.Contains(after, connection) {
			s.t.Errorf("this connection has closed: %s", connection)
		}
	}

	checkWatchers()
	checkOwners()
	checkQueue()
	for _, a := range steady {
		if a.report("gap") != "" {
			s.t.Errorf("%s reported a gap in its events", a.Name)
		}
	}
	if got := s.term(); got != term {
		s.t.Errorf("there was an election: the term is %d, want %d", got, term)
	}
	checkAlerts()
	checkLogs()
}

func (s *testbed) term() uint64 {
	cluster, err := s.operator.Cluster(s.t.Context())
	s.must(err)
	return cluster.Term
}

// connections lists the TCP connections between the nodes, and those of the first client machine.
func (s *testbed) connections() []string {
	table := s.output(s.clients[0], "ss", "-Htnp", "state", "established")
	for _, node := range s.nodes {
		table += s.output(node, "ss", "-Htnp", "state", "established", "dport", "7000")
	}
	var connections []string
	for row := range strings.Lines(table) {
		connections = append(connections, strings.Join(strings.Fields(row)[2:], " ")) // without the queue lengths
	}
	return connections
}

// followLogs returns a function that checks what the servers, HAProxy and the agents have logged in
// the meantime. Only a server's informational messages are expected.
func (s *testbed) followLogs() (check func()) {
	read := func(p *Process) string {
		text, err := os.ReadFile(p.Log())
		s.must(err)
		return string(text)
	}
	offsets := map[*Process]int{}
	for _, node := range s.nodes {
		offsets[s.server(node)] = len(read(s.server(node)))
	}
	offsets[s.haproxy] = 0
	for _, a := range s.started {
		offsets[a.Process] = 0
	}
	return func() {
		for p, offset := range offsets {
			for line := range strings.Lines(read(p)[offset:]) {
				if !strings.Contains(line, `"level":"INFO"`) {
					s.t.Errorf("%s logged: %s", p.Name, line)
				}
			}
		}
	}
}
