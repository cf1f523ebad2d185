package browser

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

func TestNavigationBetweenViews(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("earlier-owner", "", "released")()
	s.lock("u", "", "held")
	p := s.browse(desktop).waitLive()
	p.wantShown("version", releaseVersion(t))
	p.wantText(`[...document.querySelectorAll(".about a")].map((a) => a.href).join(" ")`, s.url("/openapi.yaml")+" "+s.url("/metrics"))
	for _, view := range []struct{ link, section, text, title string }{
		{"nav-jobs", "jobs", "No jobs have run yet", "Jobs · Holdfast"},
		{"nav-history", "key", "released\nearlier-owner", "History · Holdfast"},
		{"nav-locks", "locks", "held", "Holdfast"},
	} {
		p.js(`document.getElementById("` + view.link + `").focus()`)
		p.press(kb.Enter)
		p.wantText(`["locks", "jobs", "key"].filter((id) => document.getElementById(id).checkVisibility()).join()`, view.section)
		p.wantShown(view.section, view.text)
		p.wantText(`[...document.querySelectorAll("[aria-current=page]")].map((a) => a.id).join()`, view.link)
		p.wantText(`document.title`, view.title)
	}
}

// A plain link would not send the access token.
func TestMetricsLinkSendsTheAccessToken(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case (r.URL.Path == "/locks" || r.URL.Path == "/metrics") && r.Header.Get("Authorization") != "Bearer s3cret":
				refuse(w, http.StatusUnauthorized, `{"error":"unauthenticated","message":"a token is needed"}`)
			case r.URL.Path == "/metrics":
				io.WriteString(w, `holdfast_holds{prefix="<b>"} 1`)
			default:
				next.ServeHTTP(w, r)
			}
		})
	})
	p := s.browse(desktop)
	p.want(`document.activeElement.id`, `"token-text"`)
	p.press("s3cret", kb.Enter)
	p.wantShown("empty", "No locks are held")
	p.js(`{ const open = window.open; window.open = () => (window.opened = open()); }`)
	p.js(`document.getElementById("metrics").focus()`)
	p.press(kb.Enter)
	p.wantText(`window.opened?.document.body.textContent`, `holdfast_holds{prefix="<b>"} 1`)
}

func TestHeaderShowsTheHealthOfTheCluster(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const cluster = `{"cluster":"c","id":"n1","leader":"LEADER","term":3,"applied":7,"nodes":[
		{"id":"n1","peer":"a:1","role":"leader","lag":0},{"id":"n2","peer":"b:1","role":"follower","lag":0},{"id":"n3","peer":"c:1","role":"ROLE","lag":0}]}`
	lamps := map[string]bool{}
	for _, test := range []struct{ leader, role, want string }{
		{"n1", "follower", "Live"}, {"n1", "away", "1 of 3 nodes unreachable"}, {"", "away", "No leader"},
		{"n1", `follower","problem":"cannot write to the disk`, "Disk failure on n3"},
	} {
		p := serve(t, answering(strings.NewReplacer("LEADER", test.leader, "ROLE", test.role).Replace(cluster))).browse(desktop).waitLive()
		p.wantShown("nodes", "n3")
		p.wantText(`document.getElementById("state").innerText`, test.want)
		p.want(contrast, `""`)
		lamps[p.js(`getComputedStyle(document.querySelector(".lamp")).backgroundColor`)] = true
	}
	if len(lamps) != 3 {
		t.Errorf("got the lamp colors %v, want a different one for each state", lamps)
	}
}

func TestPageOpenedWithoutAQuorumSaysNoLeader(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const problem = "there is no leader: 2 of 3 nodes are needed"
	s := serve(t, func(next http.Handler) http.Handler {
		next = answering(`{"cluster":"c","id":"n1","term":3,"applied":7,"problem":"` + problem + `","nodes":[{"id":"n1","peer":"a:1","role":"follower","lag":0}]}`)(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/locks" {
				refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"`+problem+`"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	p := s.browse(desktop)
	p.wantShown("banner", "No data has been loaded")
	p.wantShown("state", "No leader")
	p.wantShown("cluster", "No leader: 2 of 3 nodes are needed")
	p.want(`getComputedStyle(document.getElementById("locks")).filter`, `"grayscale(1)"`)
	p.want(`getComputedStyle(document.getElementById("cluster")).filter`, `"none"`)
	s.down()
	p.wantShown("state", "Stale")
}
