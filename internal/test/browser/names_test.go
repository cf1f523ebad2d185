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

// The end, which only makes a name unique, is left out instead, but is copied.
func TestNameOfAnOwnerKeepsItsHostAndProcess(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const place, unique = "ip-10-0-12-34.eu-central-1.compute.internal/7161", "/VQ2HFLL3PXB63SFH"
	s := serve(t)
	s.lock(place+unique, "", "k")
	s.enqueue("next-"+place+unique, "", "k")
	for _, width := range []int64{390, 1280} {
		p := s.browse(screen{width: width, height: 800}).waitLive()
		p.wantHolder("k", place+unique)
		p.wantQueue("k", "next-"+place+unique)
		p.expand("k")
		p.want(`[...document.querySelectorAll("#rows .details .name")].every((name) => {
			const range = document.createRange();
			range.selectNode(name.firstChild);
			const room = name.closest("td").getBoundingClientRect();
			return [...range.getClientRects()].every(({ left, right }) => left >= room.left && right <= room.right) &&
				name.lastChild.getBoundingClientRect().width < 1 && getComputedStyle(name).overflow === "visible"; })`, "true")
		p.wantText(`document.querySelector("#rows .name").firstChild.data`, place)
		p.wantText(`[...document.querySelectorAll("#waits text:not(.why)")].map((text) => text.firstChild.textContent).join(" ")`, place+" next-"+place)
		p.want(`[...document.querySelectorAll("#waits text")].every((text) =>
			text.getBoundingClientRect().right <= document.querySelector("#waits svg").getBoundingClientRect().right + 1)`, "true")
		p.js(`getSelection().selectAllChildren(document.querySelector("#rows .uid"))`)
		p.wantText(`getSelection().toString()`, place+unique)
	}
}

func TestTablesShowWhatTellsReplicasApart(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const pod, unique = "gitlab-runner-checkout-production-7d9f8b6c54-", "/MMENJTNMRF5WBYLTDO4R6LEJSR"
	owners := map[string]string{ // by the text that must be visible
		"q2lzn/47":    pod + "q2lzn/47" + unique,
		"wmwmw":       pod + "wmwmw" + unique,
		"zt8wq":       "redis-client/" + pod + "zt8wq/9f2c41d07ab3",
		"er-12/1":     "billing/warehouse-nightly-export-worker-12/1" + unique,
		"ip-10-0-3-7": "ip-10-0-3-7.eu-central-1.compute.internal/7161" + unique,
	}
	s := serve(t)
	for key, uid := range owners {
		s.lock(uid, "", key)
	}
	p := s.browse(screen{width: 1360, height: 860}).waitLive()
	p.js(`window.isShown = (cell, text) => {
		const nodes = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT);
		while (nodes.nextNode()) {
			const start = nodes.currentNode.data.indexOf(text);
			if (start < 0 || nodes.currentNode.parentElement.matches(".stem")) continue;
			const range = new Range();
			range.setStart(nodes.currentNode, start);
			range.setEnd(nodes.currentNode, start + text.length);
			const { width, right } = range.getBoundingClientRect();
			return width > 0 && right <= cell.getBoundingClientRect().right + 1;
		}
		return false;
	}`)
	for link, cells := range map[string]string{"nav-locks": ".lock .first", "nav-history": ".entry > .owner"} {
		p.js(`document.getElementById("` + link + `").click()`)
		for text, uid := range owners {
			cell := fmt.Sprintf(`[...document.querySelectorAll(%q)].find((cell) => isShown(cell, %q))`, cells, text)
			p.want(cell+` !== undefined`, "true")
			p.wantText(`getSelection().selectAllChildren(`+cell+`), getSelection().toString()`, uid)
		}
	}
}

func TestInvisibleCharactersAreLabelledAndCopiedAsTheyAre(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("a", "", "b\u200bc", "d  e", " f ", "g\u202eh", "i\u3164", "👩‍👩‍👧‍👦🏴‍☠️", "j k")
	p := s.browse(desktop).waitLive()
	for key, want := range map[string]string{
		"b\u200bc": "U+200B", "d  e": "␣ ␣", " f ": "␣ ␣", "g\u202eh": "U+202E", "i\u3164": "U+3164", "👩‍👩‍👧‍👦🏴‍☠️": "", "j k": "",
	} {
		p.wantHolder(key, "a")
		p.wantText(`[...`+row(key)+`.querySelectorAll(".key .invisible")].map((e) => e.dataset.label).join(" ")`, want)
	}
	p.wantText(row("b\u200bc")+`.querySelector(".key").title`, "b<U+200B>c")
	p.js(`getSelection().selectAllChildren(` + row("b\u200bc") + `.querySelector(".key"))`)
	p.wantText(`getSelection().toString()`, "b\u200bc")
}

func TestReleaseIsOfferedWhereTheTokenMayForce(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	store := memory.New()
	t.Cleanup(func() { store.Close() })
	token, hash := auth.NewToken()
	file := new(auth.File)
	if err := file.Add(auth.Entry{Name: "reader", SHA256: hash, Grants: []auth.Grant{
		{Verbs: auth.List | auth.Watch}, {Prefix: "mine/", Verbs: auth.List | auth.Watch | auth.Force},
	}}); err != nil {
		t.Fatal(err)
	}
	handler := api.New(store, api.Options{Keyring: auth.NewKeyring(file), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(handler.Stop)
	s := serve(t, func(http.Handler) http.Handler { return handler })
	if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("mine/1", "yours/1"), Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	p := s.browse(desktop)
	p.want(`document.activeElement.id`, `"token-text"`)
	p.press(token, kb.Enter)
	p.waitLive().wantHolder("yours/1", "a")
	p.want(row("yours/1")+`.querySelector(".release").checkVisibility()`, "false")
	p.want(row("mine/1")+`.querySelector(".release").checkVisibility()`, "true")
}

// On a phone, nothing but the head of the page is above the search.
func TestSearchAndLocksComeFirstOnAPhone(t *testing.T) {
	t.Parallel()
	s := serve(t, withCluster)
	for i := range 12 {
		s.lock("a", "", fmt.Sprintf("k%02d", i))
	}
	s.enqueue("b", "", "k00")
	p := s.browse(screen{width: 390, height: 800}).waitLive()
	p.wantShown("waits", "waiting")
	p.wantShown("nodes", "n3")
	p.want(`[...document.querySelectorAll("main > *, .columns > *, .side > *")].filter((e) => e.checkVisibility() && e.getBoundingClientRect().height > 0)
		.sort((a, b) => a.getBoundingClientRect().top - b.getBoundingClientRect().top)[0].id`, `"locks"`)
	p.want(`document.querySelectorAll("#rows tr").length`, "10") // so that the rest is not far below
	p.want(`[...document.querySelectorAll(".tile")].filter((tile) => tile.checkVisibility()).length`, "2")
}

func TestLongWaitsAreHighlighted(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/locks" {
				next.ServeHTTP(w, r)
				return
			}
			w.Write([]byte(`{"locks":[{"key":"k","holders":[{"uid":"a","version":2,"mode":"exclusive","exp":900000,"held":90000}],` +
				`"waiters":[{"uid":"b","mode":"exclusive","waited":80000},{"uid":"c","mode":"exclusive","waited":9000}]}]}`))
		})
	})
	p := s.browse(desktop).waitLive()
	p.wantQueue("k", "b", "c")
	p.wantText(`[...document.querySelectorAll("#rows .waited[data-long]")].map((e) => e.textContent.slice(0, 13)).join()`, "waiting 1 min")
	p.wantText(`[...document.querySelectorAll("#waits [data-long]")].map((e) => e.textContent).join()`, "1 min 20 s")
}

func TestDurationsAreRounded(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	p := serve(t).browse(desktop).waitLive()
	p.js(`void import("/ui/format.js").then(({ duration }) => (window.duration = duration))`)
	p.want(`typeof window.duration`, `"function"`)
	p.wantText(`[0, 4240, 9960, 14990, 59400, 59600, 3599400, 3599600, 86369e3, 86371e3, 49 * 3600e3].map((ms) => duration(ms, true)).join("; ")`,
		"0.0 s; 4.2 s; 10 s; 15 s; 59 s; 1 min; 59 min 59 s; 1 h; 23 h 59 min; 1 d; 2 d 1 h")
}
