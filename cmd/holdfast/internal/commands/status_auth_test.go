package commands

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"holdfast/cmd/holdfast/internal/connect"
)

func TestStatusComparesOnlyKnownAuthFiles(t *testing.T) {
	digest := func(text string) authState { return authState{AuthFile: text, authenticated: true} }
	noDigest, rejects := authState{authenticated: true}, authState{Unauthenticated: true}
	for name, test := range map[string]struct {
		states [3]authState
		want   string // the end of the message, or "" for none
	}{
		"equal":             {[3]authState{digest("1"), digest("1"), digest("1")}, ""},
		"hidden digest":     {[3]authState{digest("1"), noDigest, digest("1")}, ""},
		"server down":       {[3]authState{digest("1"), {}, digest("1")}, ""},
		"revoked on all":    {[3]authState{rejects, rejects, {}}, ""},
		"stale":             {[3]authState{digest("1"), digest("2"), digest("1")}, ": digest 1 on a, c; digest 2 on b"},
		"without auth file": {[3]authState{digest("1"), digest("none"), {}}, ": digest 1 on a; no auth file on b"},
		"revoked on some":   {[3]authState{rejects, rejects, noDigest}, ": your token is not valid on a, b; your token is valid on c"},
	} {
		var servers []serverStatus
		for i, state := range test.states {
			servers = append(servers, serverStatus{Server: "abc"[i : i+1], Service: "one", authState: state})
		}
		differ, message := authFilesDiffer(servers), describeAuthFiles(servers)
		if differ != (test.want != "") || !strings.HasSuffix(message, test.want) {
			t.Errorf("%s: got %v and %q, want %q", name, differ, message, test.want)
		}
		servers[1].Service = "another"
		if authFilesDiffer(servers) {
			t.Errorf("%s: the auth files of separate services were compared", name)
		}
	}
}

func TestStatusWaitsForAServerToReloadItsAuthFile(t *testing.T) {
	t.Parallel()
	start := func(firstDigest string) string {
		var scraped atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			digest := "new"
			if r.URL.Path == "/metrics" && !scraped.Swap(true) {
				digest = firstDigest
			}
			fmt.Fprintf(w, "holdfast_auth_file_info{digest=%q} 1\n", digest)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	servers := probeServers(t.Context(), connect.Flags{Server: []string{start("new"), start("old")}})
	if servers[0].AuthFile != "new" || servers[1].AuthFile != "new" {
		t.Errorf("got %+v, want the new digest twice", servers)
	}
}
