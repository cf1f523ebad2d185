package browser

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"holdfast/internal/test/needs"
)

// A login proxy has many ways to say that a session has ended. A new request for the page leads to the login.
func TestPageOffersToLogInAgain(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for name, refuse := range map[string]http.HandlerFunc{
		"redirect": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/login?rd=/", http.StatusFound)
		},
		"page": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			refuse(w, http.StatusOK, "<title>Log in</title>")
		},
		"403 with a page": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			refuse(w, http.StatusForbidden, "<title>Sign in</title>")
		},
		"401": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "Unauthorized", http.StatusUnauthorized) },
	} {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			t.Parallel()
			var loggedOut atomic.Bool
			s := serve(t, func(h http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/" {
						loggedOut.Store(false) // the user logs in
					}
					if loggedOut.Load() {
						refuse(w, r)
						return
					}
					h.ServeHTTP(w, r)
				})
			})
			p := s.browse(desktop).waitLive()
			loggedOut.Store(true)
			p.wantShown("banner", "your session has expired")
			p.want(`document.getElementById("token").open`, "false")
			p.js(`document.getElementById("login-do").click()`)
			p.waitLive()
			p.want(`document.getElementById("login").hidden`, "true")
		})
	}
}

// The proxy has the server at /locks/, and nothing elsewhere.
func TestPageWorksBelowAPath(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(h http.Handler) http.Handler {
		below := http.StripPrefix("/locks", h)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				h.ServeHTTP(w, r) // the test itself
				return
			}
			below.ServeHTTP(w, r)
		})
	})
	below := desktop
	below.hash = "locks/"
	p := s.browse(below).waitLive()
	s.lock("me", "", "here")
	p.wantShown("rows", "here", "me")
	p.js(`document.querySelector("#rows .release").click()`)
	p.js(`document.getElementById("force-reason").value = "test"`)
	p.js(`document.getElementById("force-do").click()`)
	p.wantShown("toast", "Released")
}

// A browser that translates the page must leave alone what users have named.
func TestNamesAreNotTranslated(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("owner-word", "note-word", "key-word")
	s.enqueue("waiter-word", "reason-word", "key-word")
	p := s.browse(desktop).waitLive()
	p.wantQueue("key-word", "waiter-word")
	p.expand("key-word")
	p.wantShown("rows", "key-word", "owner-", "note-word", "reason-word")
	p.want(`document.querySelector("#waits svg")?.textContent.includes("waiter-word")`, "true")
	s.lock("other-word", "", "latest-word")
	p.wantShown("latest", "latest-word")
	p.js(`document.querySelector("#rows .release").click()`)
	p.wantShown("force-facts", "owner-word")
	p.want(`(() => {
		const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
		const translated = [];
		while (texts.nextNode()) {
			const { data, parentElement } = texts.currentNode;
			if (/-word|-$/.test(data) && !parentElement.closest("[translate=no]")) translated.push(data);
		}
		return translated.join();
	})()`, `""`)
}
