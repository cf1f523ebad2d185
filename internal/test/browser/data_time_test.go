package browser

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/test/needs"
)

// advanceClock moves the page's wall clock forward. It does not affect timers.
func (p *tab) advanceClock(by time.Duration) {
	p.t.Helper()
	p.js(fmt.Sprintf(`void (window.Date = ((Before, by) => class extends Before {
		constructor(...time) { super(...time.length > 0 ? time : [Before.now() + by]); }
		static now() { return Before.now() + by; }
	})(Date, %d))`, by.Milliseconds()))
}

// datedTime is a JavaScript pattern for a time with its date.
const datedTime = `\w{3} \d+, \d\d:\d\d:\d\d`

// Without a leader, a node still serves the history and the jobs, but they may be out of date.
func TestDataKeepsItsTimeWithoutALeader(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for _, test := range []struct{ hash, id string }{
		{"#view=jobs", "job-rows"},
		{"#view=history", "past"},
		{"#key=billing/1", "past"},
	} {
		t.Run(test.hash, func(t *testing.T) {
			t.Parallel()
			var isLeaderless atomic.Bool
			s := serve(t, func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if isLeaderless.Load() && (r.URL.Path == "/locks" || r.URL.Path == "/events") {
						refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"there is no leader"}`)
						return
					}
					next.ServeHTTP(w, r)
				})
			})
			fail := func(machine string) { s.holdWithNote(runUID(machine), "failed with status 3", "billing/1")() }
			fail("web-1")
			p := s.browse(at(test.hash)).waitLive()
			p.wantShown(test.id, "web-1")
			isLeaderless.Store(true)
			s.down() // ends the event stream
			s.up()
			p.wantShown("banner", "This data is from ", "there is no leader")

			// The banner shows a date only if it still gives a time from before the jump.
			p.advanceClock(48 * time.Hour)
			fail("web-2")
			p.wantShown(test.id, "web-2") // a refresh has succeeded
			p.want(`/^This data is from `+datedTime+` /.test(document.getElementById("banner").textContent)`, "true")

			p.js(`location.reload()`)
			p.wantText(`document.getElementById("banner")?.textContent`, "This data may be out of date: there is no leader. Retrying.")
		})
	}
}
