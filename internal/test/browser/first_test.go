package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// The list of latest events starts with the history from before the page was opened, and continues
// with live events.
func TestLatestBeginsWithTheHistory(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("first", "", "a")()
	s.lock("second", "", "b")
	p := s.browse(desktop).waitLive()
	const latest = `[...document.querySelectorAll("#latest li")].map((li) => li.querySelector(".type").textContent + " " + li.querySelector(".key").textContent).join()`
	p.wantText(latest, "granted b,released a")
	s.lock("third", "", "c")
	p.wantText(latest, "granted c,granted b,released a")
}

// One request that has waited for long comes before many short ones.
func TestLongestWaitingIsTheLongestWait(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/contention" {
				next.ServeHTTP(w, r)
				return
			}
			fmt.Fprint(w, `{"since":"2026-12-23T02:00:00Z","prefixes":[{"prefix":"order/","waits":60,"waited":18120000,"longest":480000},`+
				`{"prefix":"import/","waits":1,"waited":900000,"longest":900000}]}`)
		})
	})
	p := s.browse(desktop).waitLive()
	p.wantText(`[...document.querySelectorAll("#prefixes li")].map((li) => li.innerText.replace(/\s+/g, " ").trim()).join("; ")`,
		"import/ 15 min 1 request, 15 min in total; order/ 8 min 60 requests, 5 h 2 min in total")
}

// Before an owner is released by force, the dialog says what suggests that it lives, or does not.
func TestForceDialogSaysWhenTheLockWasLastRenewed(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for facts, said := range map[string]string{
		`"held":900000,"heard":12000,"due":88000`:   "Last renewed 12 s ago. A healthy owner will renew by ",
		`"held":900000,"heard":140000,"due":-40000`: "Last renewed 2 min 20 s ago; 40 s overdue. The owner has probably crashed or lost its connection. Check process 4711 on web-1.",
		`"held":140000,"heard":140000,"due":-40000`: "The owner has crashed or does not renew its locks. Check process 4711 on web-1.",
		`"held":900000,"heard":12000`:               "Last renewed 12 s ago.", // a Redis client
		`"held":900000`:                             "Held for 15 min",
	} {
		s := serve(t, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/locks" {
					next.ServeHTTP(w, r)
					return
				}
				fmt.Fprintf(w, `{"locks":[{"key":"k","holders":[{"uid":"web-1/4711/MFRGGZDFMZTWQ2LK","version":2,"mode":"exclusive","exp":160000,%s}],"waiters":[]}]}`, facts)
			})
		})
		p := s.browse(desktop).waitLive()
		p.wantHolder("k", "web-1/4711/MFRGGZDFMZTWQ2LK")
		p.want(row("k")+`.innerText.includes("overdue")`, fmt.Sprint(strings.Contains(facts, `"due":-`)))
		p.expand("k")
		p.want(row("k")+`.innerText.includes("no renewal for 2 min 20 s")`, fmt.Sprint(strings.Contains(facts, `"due":-`)))
		p.want(row("k")+`.innerText.includes("renewed 12 s ago")`, fmt.Sprint(strings.Contains(facts, `"heard":12`)))
		p.js(row("k") + `.querySelector(".release").click()`)
		p.wantShown("force-notes", said)
		if known := strings.Contains(facts, "heard"); !known {
			p.want(`document.getElementById("force-notes").innerText.includes("renew")`, "false")
		}
	}
}

// A key can be free and have a queue: its first waiter waits for other keys.
func TestPageOfAFreeKeyNamesTheNextOwner(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("a", "", "ledger")
	s.enqueue("both", "", "ledger", "report")
	p := s.browse(screen{width: 390, height: 800, hash: "#key=report"}).waitLive()
	p.wantShown("key-free", "This key is not locked. both is next in the queue, but is still waiting for other keys.")
	p.js(`document.querySelector("#key-free a").click()`)
	p.want("location.hash", `"#uid=both"`)
	p.wantHolder("ledger", "a")
}
