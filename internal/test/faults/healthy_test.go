package faults

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/client"
	"holdfast/internal/test/netns"
)

// healthyTime exceeds every timeout and heartbeat interval on a connection.
const healthyTime = 130 * time.Second

// staysUneventful runs a light load without faults.
func staysUneventful(s *testbed) {
	checkAlerts := startPrometheus(s.t, s.d.Dir, s.ops, s.prometheusConfig(), len(s.nodes))

	var steady []*agent
	for _, via := range []*netns.Host{s.leader, s.follower, s.balancer} {
		steady = append(steady, s.agents(s.clients[0], via)...)
	}
	busy := append(s.agents(s.clients[1], s.balancer), s.redisAgent(s.clients[1]))
	// Each holdfast run closes its WebSocket when it exits, which would look like a broken connection.
	busy = slices.DeleteFunc(busy, func(a *agent) bool { return strings.HasPrefix(a.Name, "cli") })
	checkOwners := s.own(append([]*agent{s.redisAgent(s.clients[0])}, steady...))
	checkQueue, checkWatchers := s.queue(steady), s.watch(steady)
	checkLogs, term := s.followLogs(), s.term()

	checkPeers, streams := s.followPeerConnections(), s.endedStreams()
	began := time.Now()
	for n := 0; time.Since(began) < healthyTime && !s.t.Failed(); n++ {
		s.lockAndUnlock(busy, fmt.Sprint("load/", n))
		time.Sleep(time.Second)
		checkPeers()
	}
	if got := s.endedStreams(); got != streams {
		s.t.Errorf("a client's connection has ended; got:\n%swant:\n%s", got, streams)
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

var streamCount = regexp.MustCompile(`holdfast_request_duration_seconds_count\{operation="(events|stream)".*`)

// endedStreams returns the metrics that count each node's finished WebSockets and event streams.
func (s *testbed) endedStreams() string {
	var counts strings.Builder
	for _, server := range s.d.Servers {
		via, err := client.New(server)
		s.must(err)
		var metrics strings.Builder
		err = via.Metrics(s.t.Context(), &metrics)
		via.Close()
		s.must(err)
		fmt.Fprintln(&counts, s.d.process(server).Name, streamCount.FindAllString(metrics.String(), -1))
	}
	return counts.String()
}

// followPeerConnections returns a function that checks that no connection between nodes has closed
// since its previous call. Three kinds of connection close by design, and are exempt:
//   - Pools close an unused connection after a minute.
//   - A single RPC, such as a follower's periodic probe, closes its connection within peers.Timeout.
//   - If a request takes an idle connection while it dials, the new connection may never carry a
//     request. The leader then closes it after the header timeout of 10 s.
func (s *testbed) followPeerConnections() (check func()) {
	const unused, shortLived = 45 * time.Second, 15 * time.Second
	firstSeen := map[string]time.Time{}
	var inUse []string
	return func() {
		current := s.peerConnections()
		for _, connection := range inUse {
			if _, open := current[connection]; !open {
				s.t.Errorf("the connection %s closed while it was in use", connection)
			}
		}
		inUse = nil
		seen := map[string]time.Time{} // omits closed connections, whose ports may be reused
		for connection, idle := range current {
			seen[connection] = cmp.Or(firstSeen[connection], time.Now())
			if idle < unused && time.Since(seen[connection]) > shortLived {
				inUse = append(inUse, connection)
			}
		}
		firstSeen = seen
	}
}

// peerConnections returns for how long each connection between nodes has received no data.
func (s *testbed) peerConnections() map[string]time.Duration {
	connections := map[string]time.Duration{}
	for _, node := range s.nodes {
		for row := range strings.Lines(s.output(node, "ss", "-HOtni", "state", "established", "dport", "7000")) {
			var millis int // ss omits a zero
			if _, value, found := strings.Cut(row, " lastrcv:"); found {
				_, err := fmt.Sscan(value, &millis)
				s.must(err)
			}
			fields := strings.Fields(row)
			connections[fields[2]+" to "+fields[3]] = time.Duration(millis) * time.Millisecond
		}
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
