package faults

import (
	"testing"
	"time"

	"holdfast/internal/test/lincheck"
)

func TestOrphanIsExcusedOnlyIfTheLeaderWasSilent(t *testing.T) {
	const second = int64(time.Second)
	leader, follower := &Process{Clock: "a"}, &Process{Clock: "b"}
	for name, test := range map[string]struct {
		server, protocol string
		returns          []int64 // when the later calls to the server returned
		election         bool
		excused          bool
	}{
		"silent leader":       {server: "follower", protocol: "curl", returns: []int64{5 * second}, excused: true},
		"one call completes":  {server: "follower", protocol: "curl", returns: []int64{5 * second, 2 * second}},
		"no other call":       {server: "follower", protocol: "curl"},
		"client can withdraw": {server: "follower", protocol: "stream", returns: []int64{5 * second}},
		"not forwarded":       {server: "leader", protocol: "curl", returns: []int64{5 * second}},
		"leader change":       {server: "follower", protocol: "curl", returns: []int64{5 * second}, election: true},
	} {
		r := &round{
			d:       &Deployment{Servers: []string{"leader", "follower"}, Processes: []*Process{leader, follower}},
			leaders: []*Process{leader}, leaderChanges: []int64{0},
		}
		if test.election {
			r.leaders, r.leaderChanges = append(r.leaders, follower), append(r.leaderChanges, 4*second)
		}
		history := []lincheck.Op{{Server: test.server, Apart: apart[test.protocol].Milliseconds(), Return: second, Outcome: lincheck.Open, GaveUp: true}}
		for _, at := range test.returns {
			history = append(history, lincheck.Op{Server: test.server, Call: second + 1, Return: at, Outcome: lincheck.Done})
		}
		r.excuseSilentLeader(history, &history[0])
		if excused := !history[0].GaveUp; excused != test.excused {
			t.Errorf("%s: got excused %v, want %v", name, excused, test.excused)
		}
	}
}
