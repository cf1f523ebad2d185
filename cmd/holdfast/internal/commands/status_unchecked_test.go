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
	silentB, silentC := problems.Peer{ID: "b"}, problems.Peer{ID: "c"}
	for name, test := range map[string]struct {
		servers []serverStatus
		want    []string // the start of each sentence
	}{
		"silent":            {[]serverStatus{node("a", silentC)}, []string{"node c did not respond to node a"}},
		"silent, but asked": {[]serverStatus{node("a", silentC), node("c", problems.Peer{ID: "a"}, silentB)}, nil},
		"no list":           {[]serverStatus{{Ready: true}}, []string{"the server did not list its problems"}},
		"no list in time":   {[]serverStatus{{Ready: true, reportTimedOut: true}}, nil},
		"not ready":         {[]serverStatus{{}}, nil},
	} {
		s := status{Servers: test.servers}
		if got := s.unchecked(); !slices.EqualFunc(got, test.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
