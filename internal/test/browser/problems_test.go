package browser

import (
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/problems"
	"holdfast/internal/test/needs"
)

func TestBannerListsTheProblemsWhileTheyLast(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	file := "/etc/<img src=x onerror=ran(1)>/" + strings.Repeat("certificates", 8) + "/server.pem"
	troubled := problems.State{
		MaxHolds: 10, Count: holdfast.Count{Holds: 10}, Unreachable: []string{"n2", "n3"},
		Certificates: []problems.Certificate{{File: file, Expiry: time.Now().Add(time.Hour)}},
	}
	for name, size := range map[string]screen{"desktop": desktop, "phone": {width: 390, height: 844, dark: true, hash: "#view=jobs"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serve(t)
			s.state.Store(&troubled)
			p := s.browse(size).waitLive()
			p.wantShown("problems", "max_holds the limit of 10 locks", "node n2 is unreachable", "node n3 is unreachable", "certificate_expires", file)
			p.wantText(`document.getElementById("state").innerText`, "4 problems")
			p.want(`document.getElementById("state").dataset.health`, `"degraded"`)
			p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
			p.want(contrast, `""`)

			s.state.Store(nil)
			p.want(`document.getElementById("problems").checkVisibility()`, "false")
			p.wantText(`document.getElementById("state").innerText`, "Live")
		})
	}
}

func TestNoteSaysWhoseProblemsAreUnknown(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.state.Store(&problems.State{SharedBackend: true})
	p := s.browse(desktop).waitLive()
	p.wantShown("unchecked", "the problems of one server")
	p.want(`document.getElementById("problems").checkVisibility()`, "false")
	p.want(contrast, `""`)

	const markup = "<img src=x onerror=ran(1)>"
	s.state.Store(&problems.State{Node: markup, Peers: []problems.Peer{{ID: "n3"}}})
	p.wantShown("unchecked", "Node n3 did not respond to node "+markup)
	p.wantText(`document.getElementById("state").innerText`, "Live")

	slow := problems.State{StoreSlow: true}
	s.state.Store(&problems.State{Node: markup, StoreSlow: true, Peers: []problems.Peer{{ID: "n2", Responded: true, Problems: problems.Relay(slow.Problems())}}})
	p.wantShown("problems", "store_slow nodes "+markup+", n2: the store is slow")
	p.wantText(`document.getElementById("state").innerText`, "1 problem")
	p.want(`document.getElementById("unchecked").checkVisibility()`, "false")
}

func TestOnlyALargeLagIsColored(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	p := serve(t, answering(`{"cluster":"c","id":"n1","leader":"n1","term":4,"applied":9000,"nodes":[{"id":"n1","peer":"a:1","role":"leader","lag":0},
		{"id":"n2","peer":"b:1","role":"follower","lag":12},{"id":"n3","peer":"c:1","role":"follower","lag":5000}]}`)).browse(desktop).waitLive()
	p.wantShown("cluster", "12 entries behind", "5,000 entries behind")
	p.wantText(`[...document.querySelectorAll(".node .lag")].map((lag) => "behind" in lag.dataset).join()`, "false,false,true")
}
