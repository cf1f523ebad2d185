package browser

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// delayNext returns middleware that delays requests for path, until it has counted remaining down to zero.
func delayNext(path string, delay time.Duration, remaining *atomic.Int32) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == path && !r.URL.Query().Has("waited") && remaining.Add(-1) >= 0 {
				time.Sleep(delay)
			}
			next.ServeHTTP(w, r)
		})
	}
}

// If the stall counted as the cost of the request, the UI would pause for 80 seconds.
func TestLockTableIsCurrentSoonAfterAStall(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for _, test := range []struct {
		name, hash string
		markers    int
	}{
		{"search", "#search=deploy", 0},
		{"done markers", "", 60},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var stalls atomic.Int32
			s := serve(t, delayNext("/locks", 4*time.Second, &stalls))
			for i := range test.markers {
				s.hold(runUID("batch-1"), fmt.Sprintf("backup/%d/done", i))
			}
			s.hold("ci-1", "deploy/1")
			p := s.browse(at(test.hash)).waitLive()
			p.wantHolder("deploy/1", "ci-1")

			stalls.Store(1)
			s.hold("ci-2", "deploy/2")
			p.wantHolder("deploy/2", "ci-2")
			s.hold("ci-3", "deploy/3")
			p.wantHolder("deploy/3", "ci-3")
		})
	}
}

// wantAge waits until the element with the given id says that its data is at least two seconds old.
func (p *tab) wantAge(id string) {
	p.t.Helper()
	p.want(fmt.Sprintf(`document.getElementById(%q).innerText.match(/Updated (\d+) s ago/)?.[1] >= 2`, id), "true")
}

func TestLockTableShowsItsAgeDuringALongPause(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var slow atomic.Int32
	slow.Store(1000)
	s := serve(t, delayNext("/locks", time.Second, &slow))
	s.hold("ci-1", "deploy/1")
	p := s.browse(screen{width: 360, height: 720, hash: "#search=deploy"}).waitLive()
	p.wantAge("locks")
	p.want(contrast, `""`)

	p.js(`location.hash = ""`) // the unfiltered table needs no scan, however slow the server is
	p.want(`document.getElementById("locks").innerText.includes("Updated")`, "false")
}

// The held locks and the expired done markers each take a further request.
func TestHistoryShowsItsAgeDuringALongPause(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var slow atomic.Int32
	slow.Store(1000)
	s := serve(t, delayNext("/history", 100*time.Millisecond, &slow))
	s.record("invoice/", 60)
	for i := range 70 {
		s.hold("web-1", fmt.Sprint("session/", i))
		s.lockFor(time.Millisecond, runUID("batch-1"), "", fmt.Sprintf("backup/%d/done", i))
	}
	p := s.browse(screen{width: 360, height: 720, hash: "#view=history"}).waitLive()
	p.wantAge("key")

	p.js(`location.hash = "#key=session/1"`)
	p.wantShown("past", "holds it")
	p.want(`document.getElementById("key").innerText.includes("Updated")`, "false")
}
