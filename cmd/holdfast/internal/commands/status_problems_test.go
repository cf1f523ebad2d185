package commands

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
)

// fakeHealth is what a server reports to "holdfast status".
type fakeHealth struct {
	problems   string // the elements of the list
	metrics    string
	clockAhead time.Duration
	hangs      string // a path that gets no response
	fails      string // a path that gets a proxy's error page
}

func (f fakeHealth) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Date", time.Now().Add(f.clockAhead).UTC().Format(http.TimeFormat))
	switch {
	case r.URL.Path == f.hangs:
		<-r.Context().Done()
	case r.URL.Path == f.fails:
		http.Error(w, "Gateway Timeout", http.StatusGatewayTimeout)
	case r.URL.Path == "/metrics":
		w.Header().Set("Content-Type", "text/plain")
		fmt.Fprintf(w, "holdfast_store_info{store=\"raft\"} 1\n%s\n", f.metrics)
	case r.URL.Path == "/readyz":
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"status":"ready"}`)
	case r.URL.Path == "/problems":
		fmt.Fprintf(w, `{"problems":[%s]}`, f.problems)
	default:
		http.NotFound(w, r)
	}
}

func TestStatusCombinesTheProblemsOfAllServers(t *testing.T) {
	defer func(previous time.Duration) { connectTimeout = previous }(connectTimeout)
	connectTimeout = time.Minute // a stall of the machine must not make a server unreachable
	const (
		down = `{"code":"node_unreachable","message":"node n3 is unreachable"}`
		slow = `{"code":"store_slow","message":"the store is slow"}`
		full = `{"code":"redis_full","message":"Redis is full"}`
	)
	misses := func(node string) string { return strings.Replace(down, "n3", node, 1) }
	for name, test := range map[string]struct {
		servers [3]fakeHealth
		want    string // a regular expression for all lines; A, B and C stand for the servers
	}{
		"healthy":         {[3]fakeHealth{{}, {}, {clockAhead: 20 * time.Second}}, ""},
		"whole service":   {[3]fakeHealth{{problems: down}, {problems: down}, {}}, "node n3 is unreachable; see node_unreachable in docs/troubleshooting.md"},
		"one is cut off":  {[3]fakeHealth{{problems: down}, {problems: down}, {problems: misses("n1") + "," + misses("n2"), fails: "/readyz"}}, "node n3 is unreachable; see [^\n]*"},
		"broken link":     {[3]fakeHealth{{}, {problems: down}, {problems: misses("n2")}}, "B: the server cannot reach node n3; check .*\nC: the server cannot reach node n2; check .*"},
		"full Redis":      {[3]fakeHealth{{problems: full}, {problems: full}, {problems: full}}, "Redis is full; see .*"},
		"one full Redis":  {[3]fakeHealth{{}, {problems: full}, {}}, "B: Redis is full; see .*"},
		"Redis was full":  {[3]fakeHealth{{}, {problems: full, fails: "/readyz"}, {}}, ""},
		"some servers":    {[3]fakeHealth{{problems: slow}, {}, {problems: slow}}, "A, C: the store is slow; see store_slow in .*"},
		"a later code":    {[3]fakeHealth{{}, {problems: `{"code":"new","message":"text","since":1}`}, {}}, "B: text; see new in .*"},
		"no metrics":      {[3]fakeHealth{{}, {problems: slow, fails: "/metrics"}, {}}, "B: the store is slow; see store_slow in .*"},
		"no list in time": {[3]fakeHealth{{}, {hangs: "/problems"}, {}}, "B did not list its problems in time, .*"},
		"limits":          {[3]fakeHealth{{metrics: "holdfast_max_holds 1e+06"}, {metrics: "holdfast_max_holds 10"}, {}}, ".* MAX_HOLDS: 1000000 on A; 10 on B; no limit on C; see .*"},
		"clock ahead":     {[3]fakeHealth{{}, {clockAhead: 2 * time.Hour}, {}}, `the clock of B is (1h59m|2h0m)\d+s ahead of the clock of [AC]; see .*`},
		"clock behind":    {[3]fakeHealth{{}, {}, {clockAhead: -5 * time.Minute}}, `the clock of C is [45]m\d+s behind the clock of [AB]; see .*`},
		"own clock":       {[3]fakeHealth{{clockAhead: time.Hour}, {clockAhead: time.Hour}, {clockAhead: time.Hour}}, ""},
	} {
		var flags connect.Flags
		var names []string
		for i, health := range test.servers {
			server := httptest.NewServer(health)
			defer server.Close()
			flags.Server = append(flags.Server, server.URL+"/")
			names = append(names, server.URL+"/", "ABC"[i:i+1])
		}
		s := status{Ready: true, Servers: probeServers(t.Context(), flags)}
		readReports(t.Context(), flags, s.Servers)
		got := strings.NewReplacer(names...).Replace(strings.Join(s.warnings(), "\n"))
		if !regexp.MustCompile("^" + test.want + "$").MatchString(got) {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, test.want)
		}
	}
}

// A node that cannot open new connections keeps its leader, but gets no response from any node.
func TestStatusDoesNotBlameTheNodesThatACutOffNodeMisses(t *testing.T) {
	for leaderRole, want := range map[holdfast.Role]string{
		holdfast.RoleAway:   "",
		holdfast.RoleLeader: "node n2 is unreachable; start or replace it before you restart another node",
	} {
		s := status{Cluster: &holdfast.Cluster{ID: "n3", Leader: "n1", Nodes: []holdfast.Node{
			{ID: "n1", Role: leaderRole}, {ID: "n2", Role: holdfast.RoleAway}, {ID: "n3", Role: holdfast.RoleFollower},
		}}}
		if got := strings.Join(s.warnings(), "\n"); got != want {
			t.Errorf("the leader's role is %s: got %q, want %q", leaderRole, got, want)
		}
	}
}
