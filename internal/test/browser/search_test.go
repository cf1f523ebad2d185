package browser

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

func TestEnterKeepsTheResultsIfAKeyContainsTheText(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("ci-7", "", "deploy/production")
	s.lock("ci-7", "", "deploy/staging")()
	p := s.browse(desktop).waitLive()
	for _, text := range []string{"production", "staging"} {
		p.js(`window.decided = false, void import("./ui/earlier.js").then(({ open }) => open("` + text + `")).then(() => (decided = true))`)
		p.want("decided", "true")
		p.want("location.hash", `""`)
	}
	p.slash()
	p.press(" deploy/production ", kb.Enter)
	p.want("location.hash", `"#key=deploy/production"`)
}

func TestSearchIgnoresSurroundingSpacesAndExplainsALongText(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("ci-7", "nightly build", "deploy/production")
	s.lock("ci-8", "", "backup")
	p := s.browse(desktop).waitLive()
	p.slash()
	p.press(" nightly ")
	p.wantText(rowKeys, "deploy/production")
	p.press("build")
	p.want("location.hash", `"#search=nightly+build"`)

	p.js(`location.hash = "#search=` + strings.Repeat("锁", 400) + `"`)
	p.wantShown("empty", "Invalid filter: search", "1024")
	p.want(`document.getElementById("search").validity.valid`, "false")
	p.wantText(rowKeys, "")
	p.wantText(`document.getElementById("state").innerText`, "Live")
	p.js(`location.hash = "#search=backup"`)
	p.wantText(rowKeys, "backup")
	p.want(`document.getElementById("search").validity.valid`, "true")
}

// After three searches that take two seconds each, the UI pauses for 40 seconds, which is longer
// than the test waits.
func TestOwnReleaseUpdatesTheSearchResults(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var isFast atomic.Bool
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/locks" && r.URL.Query().Has("search") && !isFast.Load() {
				time.Sleep(2 * time.Second)
			}
			next.ServeHTTP(w, r)
		})
	})
	s.lock("ci-7", "", "deploy/production")
	s.enqueue("ci-8", "", "deploy/production")
	p := s.browse(at("#search=production")).waitLive()
	p.wantHolder("deploy/production", "ci-7")
	p.wantShown("locks-age", "Updated")
	isFast.Store(true)
	p.js(row("deploy/production") + `.querySelector(".release").click()`)
	p.press("host crashed")
	p.confirm()
	p.wantHolder("deploy/production", "ci-8")
}
