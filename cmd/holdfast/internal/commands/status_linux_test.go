package commands

import (
	"strings"
	"testing"

	"holdfast"
	"holdfast/cmd/holdfast/internal/output"
)

func TestStatusWithoutAQuorumHasOneLinePerServer(t *testing.T) {
	const noLeader = "there is no leader: 2 of 3 nodes are needed, and these are unreachable: n2, n3"
	s := status{Version: "v1.2.0", Store: "disk", Problem: noLeader, noCluster: hidden, Servers: []serverStatus{
		{Server: "https://n1.locks.internal:3000", Problem: noLeader},
		{Server: "https://n2.locks.internal:3000", Problem: "n2.locks.internal:3000 does not answer: dial tcp 10.0.0.2:3000: connect: connection refused; is it running there (holdfast serve)?"},
	}}
	wantScreen(t, func() error { return s.print(output.TableFlags{}) }, `
version        v1.2.0
store          disk
ready          no: there is no leader: 2 of 3 nodes are needed, and these are
               unreachable: n2, n3
locks          unknown
oldest waiter  unknown
nodes          not visible to this token

SERVER                          READY  REASON
https://n1.locks.internal:3000  no     there is no leader: 2 of 3 nodes are nee…
https://n2.locks.internal:3000  no     unreachable: connection refused`)
}

func TestStatusAndClusterNameANodeWithAFailedDisk(t *testing.T) {
	cluster := holdfast.Cluster{Nodes: []holdfast.Node{
		{ID: "n1", Role: holdfast.RoleLeader},
		{ID: "n2", Role: holdfast.RoleFollower, Problem: "cannot write to the disk: read-only file system"},
	}}
	s := status{Ready: true, Cluster: &cluster}
	for command, got := range map[string]string{
		"status":  strings.Join(onTerminalOfWidth(t, 80, func() error { return s.print(output.TableFlags{}) }), "\n"),
		"cluster": stderrOf(t, func() error { return new(clusterShowCommand).print(cluster) }),
	} {
		if want := "node n2: " + cluster.Nodes[1].Problem; !strings.Contains(got, want) || strings.Contains(got, "node n1") {
			t.Errorf("%s: got %q, want only the problem %q", command, got, want)
		}
	}
}
