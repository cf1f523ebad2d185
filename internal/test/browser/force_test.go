package browser

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"holdfast"
	"holdfast/internal/test/needs"
)

func TestForceAsksForAReasonAndReleases(t *testing.T) {
	t.Parallel()
	s := serve(t)
	// No browser sends a path with dots as it is.
	for _, key := range []string{"a/b", ".", "..", "../..", "%2e%2e", "a b?c#d&e=f", "ü/鍵/😀"} {
		s.lock("stuck", "", key)
	}
	p := s.browse(desktop).waitLive()
	for _, key := range []string{"a/b", ".", "..", "../..", "%2e%2e", "a b?c#d&e=f", "ü/鍵/😀"} {
		p.wantHolder(key, "stuck")
		p.js(row(key) + `.querySelector(".release").click()`)
		p.wantShown("force", key, "Held by", "stuck", "no waiting requests")
		p.press(kb.Enter) // no reason yet
		p.want(`document.getElementById("force").open`, "true")
		p.press("stuck since noon: " + key[:1])
		p.confirm()
		p.want(`document.getElementById("force").open`, "false")
		p.wantShown("toast", "Released")
		p.wantRemoved(key)
		p.wantShown("latest", "forced", "stuck since noon: ")
	}
	if len(p.requests("DELETE /locks?key=..&reason=stuck+since+noon%3A+.&max_version=")) != 1 {
		t.Errorf("got %q, want one for the key ..", p.requests("DELETE"))
	}
}

// The lock may change hands while the user types a reason.
func TestForceDialogFollowsTheHolder(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlock := s.lock("first", "call 555-0100 before you release it", "k")
	s.enqueue("second", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantQueue("k", "second")
	p.js(row("k") + `.querySelector(".release").click()`)
	p.wantShown("force", "first", "1 request waiting", "Held for ", " s: call 555-0100 before you release it")
	unlock()
	p.wantShown("force", "second", "no waiting requests")
	s.store.Force(t.Context(), holdfast.ForceRequest{Key: "k"})
	p.wantShown("force", "No longer held")
	p.press("too late")
	p.confirm()
	p.wantShown("toast", "Nothing to release")
}

// A proxy may send the request twice, and the next owner may be granted the lock
// while the button is pressed: only the owner that was shown is released.
func TestForceReleasesTheShownOwnerOnly(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var next func()
	s := serve(t, func(handler http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				next()
			}
			handler.ServeHTTP(w, r)
		})
	})
	unlock := s.lock("first", "", "k")
	next = func() {
		unlock()
		s.lock("second", "", "k")
	}
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "first")
	p.js(row("k") + `.querySelector(".release").click()`)
	p.wantShown("force", "Held by", "first")
	p.press("stuck")
	p.confirm()
	p.wantShown("toast", "Nothing to release")
	p.wantHolder("k", "second")
}

func TestForceShowsTheRefusal(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodDelete {
				next.ServeHTTP(w, r)
				return
			}
			refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"no leader"}`)
		})
	})
	s.lock("stuck", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "stuck")
	p.js(row("k") + `.querySelector(".release").click()`)
	p.press("why")
	p.confirm()
	p.wantShown("force-wrong", "Not released: no leader")
	p.press(kb.Escape)
	p.want(`document.getElementById("force").open`, "false")
}

// The filter excludes the next owner, but the button would release its hold.
func TestForceDialogFollowsAHolderOutsideTheFilter(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlock := s.lock("first", "", "k")
	s.enqueue("second", "", "k")
	l := desktop
	l.hash = "#uid=first"
	p := s.browse(l).waitLive()
	p.wantQueue("k", "second")
	p.js(row("k") + `.querySelector(".release").click()`)
	p.wantShown("force", "first", "1 request waiting")
	unlock()
	p.wantRemoved("k")
	p.wantShown("force", "Held by", "second", "no waiting requests")
	s.store.Force(t.Context(), holdfast.ForceRequest{Key: "k"})
	p.wantShown("force", "No longer held")
	s.lock("third", "", "k2") // does not concern k
	s.lock("fourth", "", "k")
	p.wantShown("force", "Held by", "fourth")
}

// A user who reads that nothing was released would try again, and release the next owner.
func TestForceWithUnknownOutcomeIsReported(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var way atomic.Int32
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodDelete {
				next.ServeHTTP(w, r)
				return
			}
			switch way.Load() {
			case 0:
				refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"the leader has changed","outcome":"unknown"}`)
			case 1: // a proxy that has waited for long enough
				w.WriteHeader(http.StatusGatewayTimeout)
			default:
				panic(http.ErrAbortHandler)
			}
		})
	})
	s.lock("stuck", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "stuck")
	p.js(row("k") + `.querySelector(".release").click()`)
	p.press("why")
	for i, why := range []string{"the leader has changed", "the server responded with status 504", "the server is unreachable"} {
		way.Store(int32(i))
		p.confirm()
		p.wantShown("force-wrong", "The lock may have been released: "+why)
	}
}

// A late response belongs to the lock of an earlier dialog, and must not affect the current dialog.
func TestLateAnswerOfForceDoesNotChangeTheNextDialog(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	hold := make(chan struct{})
	var fail atomic.Bool
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				<-hold
				if fail.Load() {
					refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"no leader"}`)
					return
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	for i := range 2 {
		s.lock("one", "", fmt.Sprint("late-", i))
	}
	s.lock("two", "", "next")
	p := s.browse(desktop).waitLive()
	p.wantHolder("next", "two")
	for i, said := range []string{"Released \u2068late-0\u2069, held by \u2068one\u2069.", "late-1\u2069: Not released: no leader"} {
		fail.Store(i == 1)
		late := fmt.Sprint("late-", i)
		p.wantHolder(late, "one")
		p.js(row(late) + `.querySelector(".release").click()`)
		p.press("why")
		p.confirm()
		p.press(kb.Escape)
		p.want(`document.getElementById("force").open`, "false")
		p.js(row("next") + `.querySelector(".release").click()`)
		p.want(`document.getElementById("force-do").disabled`, "false")
		hold <- struct{}{}
		p.wantShown("toast", said)
		p.want(`document.getElementById("force").open`, "true")
		p.wantText(`document.getElementById("force-key").textContent`, "next")
		p.wantText(`document.getElementById("force-wrong").textContent`, "")
		p.press(kb.Escape)
	}
	p.wantHolder("next", "two")
}

func TestForceRequiresANonBlankReason(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("stuck", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "stuck")
	p.js(row("k") + `.querySelector(".release").click()`)
	p.press("   ")
	p.confirm()
	p.wantShown("force-wrong", "Enter a reason")
	if asked := p.requests("DELETE"); len(asked) > 0 {
		t.Errorf("got %q, want no request", asked)
	}
}
