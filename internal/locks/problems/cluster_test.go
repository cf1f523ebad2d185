package problems

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/rejections"
)

// peer returns what a node with the given state reports.
func peer(id string, s State) Peer { return Peer{id, true, Relay(s.Problems())} }

// describe returns one line for each problem of the cluster and each unchecked node.
func describe(c *Cluster) (lines []string) {
	for _, entry := range c.Problems {
		sentence, _, _ := strings.Cut(entry.Message, ";")
		lines = append(lines, strings.Join(entry.Servers, ",")+": "+sentence)
	}
	for _, node := range c.Unchecked {
		lines = append(lines, node.Node+": "+node.Reason)
	}
	return lines
}

func TestClusterListsEachProblemOnceWithItsNodes(t *testing.T) {
	rejected := func(age time.Duration) []rejections.Stats {
		return []rejections.Stats{{Reason: rejections.RequestSize, Count: 1, Age: age}}
	}
	lockedOut := func(count uint64) []rejections.Lockout {
		return []rejections.Lockout{{Last: rejections.Denial{Code: holdfast.CodeForbidden, Address: "lb"}, Count: count}}
	}
	misses := func(ids ...string) State { return State{Unreachable: ids} }
	for name, test := range map[string]struct {
		own   State // that of node b
		peers []Peer
		want  []string
	}{
		"healthy": {State{}, []Peer{peer("a", State{}), peer("c", State{})}, nil},
		"shared": {State{StoreSlow: true}, []Peer{peer("a", State{StoreSlow: true}), peer("c", State{})},
			[]string{"a,b: the store is slow, which delays every lock"}},
		"rejections": {State{Rejections: rejected(time.Second)}, []Peer{peer("c", State{Rejections: rejected(9 * time.Second)})},
			[]string{"b,c: the server rejected a request 1s ago because the request was too large"}},
		"lockouts": {State{Lockouts: lockedOut(3)}, []Peer{peer("c", State{Lockouts: lockedOut(4)})},
			[]string{"b,c: clients are locked out because their access token lacks a permission (3 requests in 0s, the last from lb)"}},
		"node down": {misses("c"), []Peer{peer("a", misses("c")), {ID: "c"}},
			[]string{": node c is unreachable", "c: no_response"}},
		"cut off": {State{NotReady: "no leader", Unreachable: []string{"a", "c"}}, []Peer{{ID: "a"}, {ID: "c"}},
			[]string{"b: the server is not ready: no leader", "a: no_response", "c: no_response"}},
		"broken link": {misses("c"), []Peer{peer("a", State{}), {ID: "c"}},
			[]string{"b: the server cannot reach node c", "c: no_response"}},
	} {
		s := test.own
		s.Node, s.Peers = "b", test.peers
		response := s.Response(true)
		if got := describe(response.Cluster); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		if want := test.own.Response(true).Problems; !reflect.DeepEqual(response.Problems, want) {
			t.Errorf("%s: got the own problems %+v, want %+v", name, response.Problems, want)
		}
	}
}

func TestDetailsOfPeersAreRedactedLikeOwnDetails(t *testing.T) {
	for code, troubled := range statesByCode() {
		s := State{Node: "private-1", Peers: []Peer{peer("private-2", troubled), {ID: "private-3"}, {ID: "private-4"}}}
		response := s.Response(false)
		body, err := json.Marshal(response)
		if err != nil || strings.Contains(string(body), "private") || !response.Cluster.Problems.Has(code) || len(response.Cluster.Unchecked) != 2 {
			t.Errorf("%s: got %s, %v; want the problem and two unchecked nodes, without private details", code, body, err)
		}
	}
}
