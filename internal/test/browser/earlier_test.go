package browser

import (
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/api"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/needs"
)

// links is the expression for the links to the history of earlier locks.
const links = `[...document.querySelectorAll("#earlier a")].filter((a) => a.checkVisibility()).map((a) => a.textContent).join("; ")`

// By keyboard alone: who held the key, which is free by now?
func TestSearchFindsTheHistoryOfAFreeLock(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const key = "deploy/<b>production</b>"
	s := serve(t)
	s.lock("web-117", "", key)()
	s.lock("web-118", "the night's run", key)()
	s.lock("web-119", "", "deploy/web")()
	for _, dark := range []bool{false, true} {
		p := s.browse(screen{width: 390, height: 800, dark: dark}).waitLive()
		p.slash()
		p.press("PRODUCTION")
		p.wantText(links, "History of PRODUCTION; History of "+key)
		p.wantShown("empty", "No matching locks")
		p.wantShown("earlier", "last held by web-118, ")
		p.want(contrast, `""`)
		p.want("document.documentElement.scrollWidth <= innerWidth", "true")
		p.press(kb.Tab, kb.Tab, kb.Tab, kb.Tab, kb.Tab, kb.Enter)
		p.wantText(`document.getElementById("key-name").textContent`, key)
		p.wantShown("past", "web-118 held it", "Note: the night's run", "web-117 held it")
		p.js(`history.back()`)
		p.wantText(links, "History of PRODUCTION; History of "+key)
	}
}

func TestEnterOpensTheKeyWithExactlyThisName(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("a", "", "job/1")()
	s.lock("a", "", "job/2", "job/20")
	for _, key := range []string{"job/1", "job/2"} {
		p := s.browse(desktop).waitLive()
		p.slash()
		p.press(key, kb.Enter)
		p.wantText(`document.getElementById("key-name").textContent`, key)
		p.js(`document.getElementById("key-back").click()`)
		p.want("location.hash", quote("#search="+key))
	}
	p := s.browse(desktop).waitLive()
	p.slash()
	p.press("job/", kb.Enter)
	p.wantHolder("job/20", "a")
	p.waitUntil(`performance.getEntriesByType("resource").some((e) => e.name.endsWith("/history?key=job%2F&limit=1"))`,
		func(got string) bool { return got == "true" }, "a request for this key")
	p.want("location.hash", `"#search=job/"`)
}

func TestEnterOpensAKeyThatWasNeverLocked(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("web-117", "", "cache/reload-eu")
	for _, key := range []string{"cache/reload-us", "backup"} {
		p := s.browse(desktop).waitLive()
		p.slash()
		p.press(key, kb.Enter)
		p.wantText(`document.getElementById("key-name").textContent`, key)
		p.wantShown("key-last", "No client has requested this key.")
	}
	p := s.browse(desktop).waitLive()
	p.slash()
	p.press("WEB-1", kb.Enter)
	p.waitUntil(`performance.getEntriesByType("resource").some((e) => e.name.endsWith("/history?search=WEB-1&limit=1"))`,
		func(got string) bool { return got == "true" }, "a request for owners with this text")
	p.wantHolder("cache/reload-eu", "web-117")
	p.want("location.hash", `"#search=WEB-1"`)
}

// Other keys fill the latest entries of the history.
func TestLongestWaitingLeadsToFreeLocks(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlock := s.lock("first", "", "deploy/production")
	s.enqueue("second", "", "deploy/production")
	unlock()
	if _, err := s.store.Force(t.Context(), holdfast.ForceRequest{Key: "deploy/production", Reason: "the test"}); err != nil {
		t.Fatal(err)
	}
	for i := range 1001 {
		if _, err := s.store.Lock(t.Context(), holdfast.LockRequest{UID: "crowd", Keys: holdfast.Keys(fmt.Sprint("job/", i)), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	p := s.browse(desktop).waitLive()
	p.wantShown("prefixes", "deploy/")
	p.js(`document.querySelector("#prefixes a").click()`)
	p.wantText(links, "History of deploy/production")
	p.wantShown("earlier", "last held by second, ")
	p.want(`document.getElementById("earlier-more").hidden`, "true")

	p.js(`location.hash = "search=Production"`)
	p.wantText(links, "History of Production; History of deploy/production")
	// The links can come from the previous response, so wait for the new one.
	p.want(`performance.getEntriesByType("resource").some((e) => e.name.includes("/history?search=Production"))`, "true")
	p.want(`performance.getEntriesByType("resource").filter((e) => e.name.includes("/locks?") && e.name.includes("search=Production")).length > 2`, "true")
	if asked := append(p.requests("GET /history?prefix="), p.requests("GET /history?search=")...); len(asked) != 2 {
		t.Errorf("%q, want one for the prefix and one for the search, however often the list is requested", asked)
	}
	p.js(`location.hash = "search=job/1000"`)
	p.wantHolder("job/1000", "crowd")
	p.wantText(links, "History of job/1000")
}

func TestNoHistoryIsRequestedWithoutTheRightToList(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	store := memory.New()
	t.Cleanup(func() { store.Close() })
	token, hash := auth.NewToken()
	file := new(auth.File)
	if err := file.Add(auth.Entry{Name: "worker", SHA256: hash, Grants: []auth.Grant{{Verbs: auth.Lock | auth.Watch}}}); err != nil {
		t.Fatal(err)
	}
	handler := api.New(store, api.Options{Keyring: auth.NewKeyring(file), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(handler.Stop)
	p := serve(t, func(http.Handler) http.Handler { return handler }).browse(desktop)
	p.want(`document.activeElement.id`, `"token-text"`)
	p.press(token, kb.Enter)
	p.wantShown("banner", "list")
	p.js(`document.getElementById("search").focus()`)
	p.press("deploy/production", kb.Enter)
	p.want("location.hash", `"#search=deploy/production"`)
	asked := len(p.requests("GET /locks?"))
	p.want(fmt.Sprintf(`performance.getEntriesByType("resource").filter((e) => e.name.includes("/locks?")).length > %d`, asked+1), "true")
	if asked := p.requests("GET /history?key="); len(asked) > 0 {
		t.Errorf("%q, want no request that the token does not allow", asked)
	}
}

func TestServerWithoutAHistory(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/history" {
				refuse(w, http.StatusNotFound, `{"error":"not_found","message":"this server does not remember past locks"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	s.lock("a", "", "now")
	p := s.browse(desktop).waitLive()
	p.slash()
	p.press("then")
	p.wantShown("empty", "No matching locks")
	p.want(`performance.getEntriesByType("resource").some((e) => e.name.includes("/history?search=")) && document.getElementById("earlier").hidden`, "true")
	p.js(`document.getElementById("search").select()`)
	p.press("now", kb.Enter)
	p.wantText(`document.getElementById("key-name").textContent`, "now")
}

// The text searched for may be a part of the names and the owners of other locks.
func TestSearchFindsFreeKeysBesideLockedOnes(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	for _, held := range [][2]string{{"web-117", "import"}, {"port-1", "export"}, {"port-1", "deploy"}, {"web-118", "deploy"}} {
		s.lock(held[0], "", held[1])()
		time.Sleep(2 * time.Millisecond) // the history has its times in ms
	}
	unlock := s.lock("web-119", "", "airport")
	s.lock("job-1", "", "report")
	s.lock("a", "", "job/2")
	p := s.browse(desktop).waitLive()
	p.slash()
	p.press("job")
	p.wantText(links, "History of job") // which was never locked
	p.wantHolder("report", "job-1")
	p.wantHolder("job/2", "a")

	p.js(`document.getElementById("search").select()`)
	p.press("por")
	const earlier = "; History of deploy; History of export; History of import"
	p.wantText(links, "History of por"+earlier)
	p.wantHolder("report", "job-1")
	p.wantShown("earlier", "History of import\nlast held by web-117, ", "History of deploy\nheld by port-1, ") // its last owner was web-118
	p.js(`window.link = document.querySelector("#earlier li:last-child a")`)
	p.press("t")
	p.wantText(links, "History of port"+earlier)
	p.want(`window.link.isConnected`, "true")

	unlock()
	p.wantText(links, "History of port; History of airport"+earlier)

	asked := len(p.requests("GET /history?"))
	p.js(`(async () => {
		const search = document.getElementById("search");
		for (const text of ["e", "ex", "exp", "expo", "expor", "export"]) {
			search.value = text;
			search.dispatchEvent(new Event("input", { bubbles: true }));
			await new Promise((resolve) => setTimeout(resolve, 300));
		}
	})()`)
	p.wantText(links, "History of export")
	p.wantShown("earlier", "last held by port-1, ")
	if all := p.requests("GET /history?"); len(all)-asked > 3 {
		t.Errorf("%q, want fewer requests than letters", all[asked:])
	}
}
