package browser

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"holdfast"
	"holdfast/internal/test/needs"
)

// A stalled server returns its error long after the last successful list. The banner must show the
// time of the list, not the time of the error.
func TestStalePageShowsWhenItWasCurrent(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var broken atomic.Bool
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if broken.Load() && r.URL.Path == "/locks" {
				time.Sleep(3 * time.Second)
				refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"no leader"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	p := s.browse(desktop).waitLive()
	s.lock("a", "", "k1")
	p.wantHolder("k1", "a")
	broken.Store(true)
	s.lock("a", "", "k2")
	p.js(`window.broken = Math.floor(Date.now() / 1000) * 1000`)
	p.wantShown("banner", "no leader")
	// The time that the page names: today, or yesterday if it is past midnight.
	said := `new Date().setHours(...document.getElementById("banner").textContent.match(/\d\d:\d\d:\d\d/)[0].split(":"), 0)`
	p.want(`(`+said+`) <= broken || (`+said+`) > Date.now()`, "true")
}

// forbid returns middleware that rejects every request for path with status 403.
func forbid(path, verb string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == path {
				refuse(w, http.StatusForbidden, `{"error":"forbidden","message":"you have no right to `+verb+`"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

func TestPageWithoutDataSaysSo(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, forbid("/locks", "list any key"))
	s.lock("a", "", "k")
	s.enqueue("b", "", "k")
	p := s.browse(desktop)
	p.wantText(`document.getElementById("banner").textContent`, "No data has been loaded: you have no right to list any key.")
	p.wantText(`document.getElementById("state").innerText`, "No permission")
	p.want(`document.getElementById("waits").textContent`, `""`) // and not "No waiting requests"
}

// Without the right to count, the page finds the waiters in the list.
func TestWaitersAreShownWithoutTheRightToCount(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, forbid("/count", "count"))
	s.browse(desktop).wantShown("waits", "No waiting requests")
	s.lock("a", "", "k")
	s.enqueue("b", "", "k")
	s.browse(desktop).wantShown("waits", "b")
}

// The page reuses an owner's element when the owner gets a new hold, so the start time must be
// updated.
func TestNewHoldOfTheSameOwnerHasItsOwnStart(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlock := s.lock("a", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "a")
	since := row("k") + `?.querySelector(".since")?.title`
	for attempt := 1; ; attempt++ {
		first := p.js(since)
		time.Sleep(1100 * time.Millisecond) // so that it is another second
		p.js(`window.element = ` + row("k") + `.querySelector(".owner .uid")`)
		unlock()
		unlock = s.lock("a", "", "k")
		p.waitUntil(since, func(got string) bool { return got != first && strings.HasPrefix(got, `"`) }, "a time other than "+first)
		if p.js(`element.isConnected`) == "true" {
			return
		}
		if attempt == 5 { // the page may have seen the moment without a hold, but not each time
			t.Fatal("the owner has another element after each new hold")
		}
	}
}

// Missed events arrive late.
func TestMissedEventsAreShownWithTheirOwnTime(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	p := s.browse(desktop).waitLive()
	s.lock("a", "", "seen") // gives the page an event to resume from
	when := func(key string) string {
		return fmt.Sprintf(`[...document.querySelectorAll("#latest li")].find((li) => li.querySelector(".key")?.textContent === %q)?.firstChild.textContent`, key)
	}
	clock := func(got string) bool { return len(got) == len(`"12:34:56"`) && got[3] == ':' }
	p.waitUntil(when("seen"), clock, "a time")
	s.down()
	p.want(`document.getElementById("state").dataset.state`, `"stale"`)
	if _, err := s.store.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("missed"), Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	before := time.Now()
	s.up()
	p.waitLive()
	p.waitUntil(when("missed"), clock, "a time")
	at := strings.TrimSuffix(when("missed"), "textContent") + "dateTime"
	p.want(fmt.Sprintf(`Date.parse(%s) <= %d`, at, before.UnixMilli()), "true")
}

// The response to the first list request arrives after the filter has changed.
func TestLateListOfAnotherFilterIsIgnored(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	come := map[string]chan struct{}{"none": make(chan struct{}), "x": make(chan struct{})}
	free := make(chan struct{})
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c := come[r.URL.Query().Get("prefix")]; c != nil {
				for range 2 { // the first send reports the request's arrival, and the second lets it proceed
					select {
					case c <- struct{}{}:
					case <-free:
					}
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	s.lock("a", "", "x1")
	l := desktop
	l.hash = "#prefix=none"
	p := s.browse(l)
	<-come["none"]
	p.js(`location.hash = "prefix=x"`)
	p.wantShown("only", "Key prefix x")
	<-come["none"]
	<-come["x"]
	p.want(`document.getElementById("empty").hidden`, "true")
	close(free)
	p.wantHolder("x1", "a")
}

// A browser that blocks cookies blocks storage too.
func TestPageWorksWithoutStorage(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/locks" && r.Header.Get("Authorization") == "" {
				refuse(w, http.StatusUnauthorized, `{"error":"unauthenticated","message":"a token is needed"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	s.lock("a", "", "k")
	p := s.browse(desktop)
	const refused = `Object.defineProperty(window, "sessionStorage", { get() { throw new DOMException("", "SecurityError"); } })`
	send(p, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: refused})
	run(p, chromedp.Reload())
	p.want(`document.activeElement.id`, `"token-text"`)
	p.press("s3cret", kb.Enter)
	p.waitLive().wantHolder("k", "a")
}

// A user may need longer to find a token than the timeout of a request.
func TestRequestWaitsForTheToken(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/count" && r.Header.Get("Authorization") != "Bearer s3cret" {
				refuse(w, http.StatusUnauthorized, `{"error":"unauthenticated","message":"a token is needed"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	p := s.browse(desktop)
	p.want(`document.activeElement.id`, `"token-text"`)
	p.js(`void import("/ui/ask.js").then(({ ask }) => ask("GET", "/count", {}, { patience: 4000 })).then(
		() => (window.came = "an answer"), (error) => (window.came = String(error)))`)
	time.Sleep(4500 * time.Millisecond)
	p.press("s3cret", kb.Enter)
	p.want(`window.came`, `"an answer"`)
}
