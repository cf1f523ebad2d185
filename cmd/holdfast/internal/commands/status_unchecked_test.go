package commands

import (
	"slices"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/locks/problems"
)

func TestStatusNamesOnlyTheNodesThatNobodyHasChecked(t *testing.T) {
	node := func(id string, peers ...problems.Peer) serverStatus {
		state := problems.State{Node: id, Peers: peers}
		return serverStatus{Ready: true, report: &connect.Report{Response: state.Response(true)}}
	}
	oldServer := node("")
	silentB, silentC, oldC := problems.Peer{ID: "b"}, problems.Peer{ID: "c"}, problems.Peer{ID: "c", Responded: true}
	for name, test := range map[string]struct {
		servers []serverStatus
		want    []string // the start of each sentence
	}{
		"silent":                  {[]serverStatus{node("a", silentC)}, []string{"node c did not respond to node a"}},
		"silent, but asked":       {[]serverStatus{node("a", silentC), node("c", problems.Peer{ID: "a"}, silentB)}, nil},
		"old":                     {[]serverStatus{node("a", oldC)}, []string{"node c is too old"}},
		"old, but asked":          {[]serverStatus{node("a", oldC), oldServer}, nil},
		"old and slow, but asked": {[]serverStatus{node("a", silentC), oldServer}, nil},
		"one asked, and one down": {[]serverStatus{node("a", silentB, oldC), oldServer}, []string{"node b did not respond"}},
	} {
		s := status{Servers: test.servers}
		if got := s.uncheckedNodes(); !slices.EqualFunc(got, test.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
