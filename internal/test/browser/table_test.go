package browser

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// rowKeys is the expression for the keys in the lock table, from top to bottom.
const rowKeys = `[...document.querySelectorAll("#rows .key")].map((key) => key.textContent).join(" ")`

// laptop is the smallest common desktop screen.
var laptop = screen{width: 1280, height: 800}

// Long names, a note of several lines, waiters, shared holders, a cluster and a failed job must not
// cost any rows.
func TestFifteenLocksFitOnALaptopScreen(t *testing.T) {
	t.Parallel()
	s := serve(t, withCluster)
	s.finishRun("web-2", "billing/1", "failed with status 3")
	for i := range 30 {
		key := fmt.Sprintf("deploy/production/eu-central-1/checkout service/%02d", i)
		s.lock(fmt.Sprintf("ip-10-0-12-%d.eu-central-1.compute.internal/7161/VQ2HFLL3PXB63SFH", i), "rolling out\nversion 4.12.0 of the checkout service", key)
		if i < 3 {
			s.enqueue(fmt.Sprint("first-", i), "a note", key)
			s.enqueue(fmt.Sprint("second-", i), "a note", key)
		}
	}
	for i := range 3 {
		s.share(fmt.Sprint("reader-", i), "catalogue", 4, time.Hour)
	}
	p := s.browse(laptop).waitLive()
	p.want(`document.querySelectorAll("#rows tr").length`, "31")
	p.wantShown("nodes", "n3")
	p.wantShown("failures", "billing")
	p.wantText(`[...document.querySelectorAll("#locks thead th")].map((th) => th.textContent).join()`, "Key,Owner,Age,TTL,Waiters,Note,Actions,Details")
	visible := p.js(`[...document.querySelectorAll("#rows tr")].filter((row) => row.getBoundingClientRect().bottom <= innerHeight).length`)
	p.want(visible+" >= 15", "true")
	p.want(`[...document.querySelectorAll("#rows tr")].filter((row) => row.offsetHeight > 36).length`, "0")
	p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
}

// overdueLock locks a key for a day. withOverdueOwners reports its owner as overdue.
func (s *testServer) overdueLock(key string) {
	s.t.Helper()
	s.lockFor(24*time.Hour, "silent", "", key)
}

// withOverdueOwners makes the locks of overdueLock overdue without waiting. Their renewal is due in
// about 8 hours, or 28,800,000 ms, and it negates that time in each list.
func withOverdueOwners(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/locks" {
			next.ServeHTTP(w, r)
			return
		}
		recorder := httptest.NewRecorder()
		next.ServeHTTP(recorder, r)
		w.WriteHeader(recorder.Code)
		w.Write(bytes.ReplaceAll(recorder.Body.Bytes(), []byte(`"due":28`), []byte(`"due":-28`)))
	})
}

func TestContendedAndOverdueLocksComeFirst(t *testing.T) {
	t.Parallel()
	s := serve(t, withOverdueOwners)
	s.lockFor(24*time.Hour, runUID("web-1"), "", "a/done") // the mark of a finished job is never overdue
	s.lock("u", "", "b-healthy", "d-contended")
	s.overdueLock("c-overdue")
	s.overdueLock("e-both")
	s.enqueue("w1", "", "d-contended")
	s.enqueue("w2", "", "e-both")
	p := s.browse(desktop).waitLive()
	p.js(`document.getElementById("done").click()`)
	p.wantText(rowKeys, "e-both d-contended c-overdue b-healthy a/done")
	p.wantText(`[...document.querySelectorAll("#rows .ttl .heard")].map((e) => e.textContent).join()`, "overdue,,overdue,,")
	p.want(contrast, `""`)

	// A row that moves keeps the keyboard focus.
	p.js(row("b-healthy") + `.querySelector(".release").focus()`)
	s.enqueue("w3", "", "b-healthy")
	p.wantText(rowKeys, "e-both b-healthy d-contended c-overdue a/done")
	p.wantText(`document.activeElement.ariaLabel`, "Release b-healthy by force")

	p.js(`location.hash = "sort=key&done=true"`)
	p.wantText(rowKeys, "a/done b-healthy c-overdue d-contended e-both")
}

func TestProblemsOfLaterPagesAreOnTheFirstPage(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return withOverdueOwners(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("sort") == "problems" {
				r.URL.RawQuery += "&prefix=z" // the server itself does not consider z overdue yet
			}
			next.ServeHTTP(w, r)
		}))
	})
	for i := range 54 {
		s.lock("u", "", fmt.Sprintf("k%02d", i))
	}
	s.overdueLock("z")
	p := s.browse(desktop).waitLive()
	firstThree := rowKeys + `.split(" ").slice(0, 3).join(" ")`
	p.wantText(firstThree, "z k00 k01")
	leave := s.enqueue("w", "", "k52")
	p.wantText(firstThree, "k52 z k00")
	p.wantShown("pager", "1 to 50, plus 2 with problems")
	p.js(`document.getElementById("next").click()`)
	p.wantText(rowKeys, "k52 z k50 k51 k53")
	p.js(`document.getElementById("back").click()`)
	p.wantText(firstThree, "k52 z k00")
	leave()
	p.wantText(firstThree, "z k00 k01")
}

func TestRowsDoNotMoveUnderThePointer(t *testing.T) {
	t.Parallel()
	s := serve(t)
	unlock := s.lock("u", "", "b")
	s.lock("u", "", "c", "d")
	p := s.browse(laptop).waitLive()
	p.wantText(rowKeys, "b c d")
	button := row("c") + `.querySelector(".release")`
	p.pointAt(button)
	position := `JSON.stringify(` + button + `.getBoundingClientRect())`
	before := p.js(position)

	// Each of these changes would move the row of c.
	unlock()
	s.enqueue("w", "", "d")
	s.lock("u", "", "a")
	s.finishRun("web-2", "billing/1", "failed with status 3")
	p.wantText(rowKeys, "b c d a")
	p.wantQueue("d", "w")
	p.wantShown("failures", "billing")
	p.wantText(row("b")+`.querySelector(".owner").textContent`, "no longer listed")
	p.want(row("b")+`.querySelector(".release").disabled`, "true")
	p.wantShown("locks", "Order paused")
	if after := p.js(position); after != before {
		t.Errorf("the button under the pointer moved from %s to %s", before, after)
	}

	p.pointAt(`document.querySelector(".brand")`)
	p.wantText(rowKeys, "d a c")
	p.want(`document.getElementById("locks-paused").hidden`, "true")
}
