package browser

import (
	"net/http"
	"strings"
	"sync/atomic"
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

// After a rollback, the server lacks the route.
func TestBannerDisappearsIfTheServerListsNoProblems(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var isOld atomic.Bool
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/problems" && isOld.Load() {
				r.URL.Path = "/unknown"
			}
			next.ServeHTTP(w, r)
		})
	})
	s.state.Store(&problems.State{StoreSlow: true})
	p := s.browse(desktop).waitLive()
	p.wantShown("state", "1 problem")
	isOld.Store(true)
	p.want(`document.getElementById("problems").checkVisibility()`, "false")
	p.wantText(`document.getElementById("state").innerText`, "Live")
}
