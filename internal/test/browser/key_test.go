package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"holdfast"
	"holdfast/internal/test/needs"
)

// One server and one tab are used to test all parts of a key's page, and the ways to navigate to
// it.
func TestPageOfAKey(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const key, note = `deploy/<b>production</b>`, "DO NOT RELEASE before calling 555-0100:\nthe second run would lose rows"
	unlock := s.lock("web-118", note, key)
	s.lock("other", "", key+"/2") // the list has it, too
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for i := range 30 {
		go s.store.Lock(ctx, holdfast.LockRequest{UID: fmt.Sprint("w-", i), Keys: holdfast.Keys(key), Exp: time.Hour, Wait: time.Hour})
	}
	p := s.browse(desktop).waitLive()
	p.wantShown("tiles", "Waiting\n30")
	s.enqueue("last", "for production", key)

	// A search finds the last waiter, with its position.
	p.slash()
	p.press("LAST")
	p.want(`location.hash`, `"#search=LAST"`)
	p.wantText(`[...document.querySelectorAll("#rows .line li")].at(-1)?.querySelector(".uid").textContent`, "last")
	p.want(`[...document.querySelectorAll("#rows .line li")].at(-1).dataset.position`, `"31"`)
	p.want(`[...document.querySelectorAll("#rows .line li")].at(-1).checkVisibility()`, "true") // the row has expanded by itself
	p.press(kb.Tab, kb.Tab, kb.Tab, kb.Tab)
	p.wantText(`document.activeElement.textContent`, key)
	p.press(kb.Enter)

	p.wantText(`document.getElementById("key-name").textContent`, key)
	p.want(`document.activeElement.id`, `"key-name"`)
	p.wantText(`document.title`, key+" · Holdfast")
	p.wantShown("key-state", "exclusive", "web-118", "expires in ", note, "fencing token 1")
	p.wantShown("key-queued", "31 requests")
	p.want(`document.querySelectorAll("#key-line li").length`, "20")
	p.js(`document.getElementById("key-uid").focus()`)
	p.press("last")
	p.wantText(`document.getElementById("key-place").textContent`, "Position 31 of 31 in the queue.")
	p.wantText(`document.querySelector("#key-line [data-found]")?.dataset.position`, "31")
	p.js(`document.getElementById("key-all").click()`)
	p.want(`document.querySelectorAll("#key-line li").length`, "31")

	p.js(`navigator.clipboard.writeText = async (text) => { window.copied = text; }`)
	p.js(`document.getElementById("key-copy").click()`)
	p.wantText(`copied`, key)
	p.js(`document.getElementById("key-link").click()`)
	p.wantText(`copied`, s.url("/#key=deploy/%3Cb%3Eproduction%3C/b%3E&uid=last"))

	// The page follows the events of the key, and is where a colleague finds it.
	unlock()
	p.want(`/^w-\d+$/.test(document.querySelector("#key-holders .uid")?.textContent)`, "true")
	p.wantShown("key-place", "Position 30 of 30")
	p.wantShown("past", "web-118 held it for ", "then released it", "holds it")
	l := screen{width: 390, height: 800, dark: true, hash: "#key=deploy/%3Cb%3Eproduction%3C/b%3E&uid=last"}
	colleague := s.browse(l).waitLive()
	colleague.wantShown("key-place", "Position 30 of 30")
	colleague.want("document.documentElement.scrollWidth <= innerWidth", "true")
	colleague.want(contrast, `""`)
	p.want(contrast, `""`)

	p.js(`document.getElementById("key-back").click()`)
	p.want(`document.getElementById("key").hidden`, "true")
	p.want("location.hash", `"#search=LAST"`)
	p.want(row(key)+` !== undefined`, "true")
}

// The past of a key, with each way in which a hold can end.
const pastOfKey = `{"now":"2026-12-22T06:00:00.000Z","since":"2026-12-20T01:00:00.000Z","holds":[
	{"key":"k","uid":"now","mode":"exclusive","version":9,"waited":0,"from":"2026-12-20T02:20:00.000Z"},
	{"key":"k","uid":"<i>stuck</i>","mode":"exclusive","version":7,"waited":12000,"from":"2026-12-20T02:09:00.000Z","until":"2026-12-20T02:19:00.000Z",
		"end":"forced","reason":"<b>no answer</b>","by":"alice","note":"rolling out"},
	{"key":"k","uid":"late","mode":"shared","version":5,"waited":0,"from":"2026-12-20T02:00:00.000Z","until":"2026-12-20T02:01:00.000Z","end":"expired"},
	{"key":"k","uid":"new","mode":"shared","version":4,"waited":0,"from":"2026-12-20T01:59:00.000Z","until":"2026-12-20T02:00:00.000Z","end":"a later way"}],
	"abandoned":[{"key":"k","uid":"left","mode":"exclusive","from":"2026-12-20T02:10:00.000Z","until":"2026-12-20T02:10:30.000Z"}],
	"deadlocks":[{"time":"2026-12-20T02:05:00.000Z","cycle":[{"uid":"a","key":"k"},{"uid":"b","key":"l"}]}]}`

func TestPastOfAKey(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/history" {
				fmt.Fprint(w, pastOfKey)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	l := desktop
	l.hash = "#key=k"
	p := s.browse(l).waitLive()
	p.wantText(`[...document.querySelectorAll("#past li")].map((li) => li.querySelector(".uid").textContent).join(" ")`, "now left <i>stuck</i> a late new")
	p.wantShown("past", "now holds it",
		"<i>stuck</i> held it for 10 min, until it was released by force", "Released by: alice", "Reason: <b>no answer</b>", "Note: rolling out", "acquired after waiting 12 s · fencing token 7",
		"held it for 1 min, until it expired", "held it for 1 min, a later way", "waited 30 s, then gave up",
		"a was rejected to prevent a deadlock: it waited for k, b waited for l")
	p.want(contrast, `""`)
	// A time is entered in the time zone of the browser, and sent in UTC.
	p.js(`const field = document.getElementById("past-at"); field.value = "2026-12-20T02:10"; field.dispatchEvent(new Event("change"))`)
	p.want(`location.hash === "#" + new URLSearchParams({ key: "k", at: new Date("2026-12-20T02:10").toISOString() })`, "true")
	p.wantText(`document.getElementById("past-at").value`, "2026-12-20 02:10")
	p.want(`performance.getEntriesByType("resource").some((e) => e.name.includes("/history?") && /from=.*%3A00.000Z&until=.*%3A59.999Z/.test(e.name))`, "true")
	// A time with seconds means that second.
	p.js(`document.getElementById("past-at").value = "2026-12-20 02:10:05"; document.getElementById("past-at").dispatchEvent(new Event("change"))`)
	p.want(`performance.getEntriesByType("resource").some((e) => e.name.includes("/history?") && /from=.*%3A05.000Z&until=.*%3A05.999Z/.test(e.name))`, "true")
	p.wantText(`document.getElementById("past-at").value`, "2026-12-20 02:10:05")
}

// Who held the key in a minute? The next owner, which waited then, does not come first.
func TestPastOfAMinute(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	file, err := os.ReadFile("../../http/ui/testdata/past.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		From   string
		Answer json.RawMessage
	}
	if err := json.Unmarshal(file, &cases); err != nil {
		t.Fatal(err)
	}
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for _, test := range cases {
				if r.URL.Path == "/history" && r.URL.Query().Get("from") == test.From {
					fmt.Fprintf(w, `{"now":"2026-12-22T06:00:00.000Z",%s`, test.Answer[1:])
					return
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	l := desktop
	l.hash = "#key=deploy&at=2026-12-22T04:34:00.000Z"
	p := s.browse(l).waitLive()
	p.wantShown("past-answer", "Held by ")
	p.wantText(`document.querySelector("#past li .uid").textContent`, "ci-7")
	p.wantShown("past", "ci-8 waited 11 s, then acquired it")
	p.js(`location.hash = "#key=deploy&at=2026-12-22T04:27:00.000Z"`)
	p.wantShown("past-answer", "Nobody held it: the history is complete for that time.")
	p.want(contrast, `""`)
}

// If the user enters an invalid time, the result for the previous time must be hidden.
func TestNoAnswerToATextThatIsNoTime(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	l := desktop
	l.hash = "#key=k&at=2026-12-20T02:10:00.000Z"
	p := serve(t).browse(l).waitLive()
	const shown = `document.getElementById("past-answer").checkVisibility()`
	enter := func(text string) {
		p.js(`document.getElementById("past-at").value = ` + text + `; document.getElementById("past-at").dispatchEvent(new Event("change"))`)
	}
	p.wantShown("past-answer", "Unknown: the history is complete only since ")
	same := p.js(`document.getElementById("past-at").value`)
	enter(`"half past two"`)
	p.want(shown, "false")
	enter(same)
	p.want(shown, "true")
	enter(`"half past two"`)
	p.js(`location.hash = "#key=k&at=2026-12-20T02:11:00.000Z"`)
	p.want(shown, "true")
}

// A name with a typo has no owner either.
func TestNameThatWasNeverLockedIsDoubted(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/history" && r.URL.Query().Get("key") == "redis" {
				fmt.Fprint(w, `{"now":"2099-01-01T00:00:00Z","since":"2026-12-01T00:00:00Z","partial":true,"holds":[],"abandoned":[],"deadlocks":[],"waiting":[]}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	s.lock("a", "", "deploy")
	at := "&at=" + time.Now().Add(2*time.Second).UTC().Format(time.RFC3339)
	l := desktop
	l.hash = "#key=depoly" + at
	p := s.browse(l).waitLive()
	p.wantShown("past-answer", "Nobody held it: the history is complete for that time.")
	p.wantShown("key-last", "No client has requested this key. The job may have run under another key, such as deploy. See what has run since then.")
	p.js(`location.hash = "#key=deploy` + at + `"`)
	p.wantShown("past-answer", "Held by a.")
	p.want(`document.getElementById("past-facts").textContent.startsWith("Complete since ")`, "true")
	p.js(`location.hash = "#key=redis` + at + `"`) // another server may know it
	p.wantShown("past-answer", "Probably nobody held it.", "Other servers may know more.")
	p.want(`document.querySelector("#past-answer code").textContent.replace(/at='.*'/, "at=TIME")`, `"holdfast history --server=A,B --at=TIME redis"`)
	p.want(`document.getElementById("past-facts").textContent.startsWith("Complete since ")`, "true")
}

// No event says that a time is over.
func TestTimeIsAskedForAgainWhenItIsOver(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	p := serve(t).browse(desktop).waitLive()
	p.js(`location.hash = "#key=k&at=" + new Date(Date.now() + 2_000).toISOString().slice(0, 19) + "Z"`)
	p.wantShown("past-answer", "Nobody held it: the history is complete for that time.")
}

// Each queue is a tree, whose lines begin at its own holder.
func TestQueuesAreSeparateTrees(t *testing.T) {
	t.Parallel()
	s := serve(t)
	for _, key := range []string{"printer", "scanner"} {
		s.lock(key+"-holder", "", key)
		for i := range 6 {
			s.enqueue(fmt.Sprint(key, "-", i), "", key)
		}
	}
	p := s.browse(desktop).waitLive()
	p.wantShown("waits-facts", "12 waiting")
	p.wantText(`[...document.querySelectorAll("#waits .holds")].map((holder) => {
		const begin = "M" + holder.getAttribute("cx") + " " + (Number(holder.getAttribute("cy")) + 5) + "V";
		return [...document.querySelectorAll("#waits .edge")].filter((edge) => edge.getAttribute("d").startsWith(begin)).length;
	}).join()`, "5,5")
	p.wantShown("prefixes", "printer", "scanner", "6 requests, ", " in total")
	// The list and the tree show the same time for a waiter.
	p.want(row("printer")+`.querySelector(".waited").textContent === "waiting " + document.querySelector("#waits .waited").textContent`, "true")
}

// What happened at a time, in all keys? From there, a click leads to a key.
func TestPastOfAllKeys(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("web-117", "", "deploy/a")()
	s.lock("web-118", "", "deploy/b")()
	at := time.Now().Add(-30 * time.Second).UTC().Format("2006-01-02T15:04:05.000Z")
	p := s.browse(desktop).waitLive()
	p.js(`const field = document.getElementById("all-at"); field.value = "5h"; field.dispatchEvent(new Event("change"))`)
	p.wantText(`document.getElementById("key-name").textContent`, "All keys")
	p.js(`location.replace("#at=` + at + `")`)
	p.wantShown("past", "deploy/a\nweb-117", "deploy/b\nweb-118")
	p.want(contrast, `""`)
	p.want(`document.getElementById("key-queue").checkVisibility()`, "false")
	p.js(`[...document.querySelectorAll("#past .key")].find((key) => key.textContent === "deploy/a").click()`)
	p.wantText(`document.getElementById("key-name").textContent`, "deploy/a")
	p.wantShown("past-answer", "Held by web-117 ") // at the same time
	p.js(`history.back(); setTimeout(() => history.back(), 100)`)
	p.want(`document.getElementById("locks").checkVisibility()`, "true")
}

// The history of all keys has a filter of its own, which begins as that of the list.
func TestPastOfAllKeysIsFiltered(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("web-117", "", "deploy/a", "backup/a")()
	s.lock("web-118", "", "deploy/b")()
	l := desktop
	l.hash = "#search=117&at=" + time.Now().Add(-30*time.Second).UTC().Format("2006-01-02T15:04:05.000Z")
	p := s.browse(l).waitLive()
	const keys = `[...document.querySelectorAll("#past .key")].map((key) => key.textContent).sort().join(" ")`
	field := func(name string) { p.js(`document.querySelector("#past-filter [name=` + name + `]").select()`) }
	p.wantText(keys, "backup/a deploy/a")
	p.wantText(`document.querySelector("#past-filter [name=search]").value`, "117")
	field("prefix")
	p.press("deploy/", kb.Enter)
	p.wantText(keys, "deploy/a")
	field("search")
	p.press(kb.Delete, kb.Enter)
	p.wantText(keys, "deploy/a deploy/b")
	p.want(contrast, `""`)
	field("uid")
	p.press("web-118", kb.Enter)
	p.wantText(keys, "deploy/b")
	p.want(`new URLSearchParams(location.hash.slice(1)).get("uid")`, `"web-118"`)
	field("prefix")
	p.press("backup/", kb.Enter)
	p.wantShown("past-answer", "No matching locks or requests since ", "earlier history is unavailable")
	p.js(`location.hash = "#at=2020-01-01T00:00:00.000Z"`)
	p.wantShown("past-answer", "Unknown: the history is complete only since ")
	p.js(`document.getElementById("key-back").click()`)
	p.want(`document.getElementById("locks").checkVisibility()`, "true")
}

// The server may forget deadlocks earlier than holds.
func TestHistorySaysSinceWhenItHasAllDeadlocks(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/history" {
				next.ServeHTTP(w, r)
				return
			}
			refuse(w, http.StatusOK, `{"now":"2026-03-02T00:00:00.000Z","since":"2026-03-01T02:10:00.000Z","deadlocks_since":"2026-03-01T02:20:00.000Z",`+
				`"holds":[],"abandoned":[],"deadlocks":[],"waiting":[]}`)
		})
	})
	l := desktop
	l.hash = "#key=k"
	s.browse(l).waitLive().wantShown("past-facts", "Complete since ", "02:10:00, and for deadlocks since ", "02:20:00 (")
}

// A request's waiting time keeps counting across a server restart. If the time is unknown, the page
// shows none.
func TestWaitsAfterRestart(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/locks" {
				fmt.Fprint(w, `{"locks":[{"key":"k","holders":[{"uid":"a","version":1,"mode":"exclusive","exp":60000,"held":1000,"age":8000000}],"waiters":[
					{"uid":"b","mode":"exclusive","waited":1000,"age":7500000},{"uid":"c","mode":"exclusive","waited":0}]}]}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	l := desktop
	l.hash = "#key=k"
	p := s.browse(l).waitLive()
	p.wantText(`[...document.querySelectorAll(".of-key li .waited")].map((wait) => wait.textContent).join()`, "waiting 2 h 5 min,")
	p.js(`document.getElementById("key-back").click()`)
	p.wantShown("waits", "waiting 2 h 5 min for k")
}
