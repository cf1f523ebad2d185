package browser

import (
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

// All locks of a dead process are released with one reason. Those of other owners stay, and so do those that were extended or locked after
// the dialog was opened.
func TestAllLocksOfADeadProcessAreReleased(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("web-1/77/a", "", "a")
	s.lock("web-1/77/b", "", "b", "..")
	s.lock("web-1/77/alive", "", "extended")
	s.share("web-1/77/c", "shared", 2, 10*time.Minute)
	s.share("web-2/5/c", "shared", 2, 10*time.Minute)
	s.lock("web-1/771/d", "", "d")
	l := desktop
	l.hash = "#uid=web-1/77/a"
	p := s.browse(l).waitLive()
	p.wantHolder("a", "web-1/77/a")
	p.js(`document.getElementById("process-open").click()`)
	p.wantShown("process", "web-1/77/", "This process holds 5 locks.")
	p.want(contrast, `""`)
	if _, err := s.store.Extend(t.Context(), holdfast.ExtendRequest{UID: "web-1/77/alive", Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	s.lock("web-1/77/a", "", "later")
	p.press("web-1 is gone")
	p.confirm()
	p.wantShown("process", "Released 4 locks. 1 lock was not released.", "\u2068web-1/77/alive\u2069 renewed it, so the process is still running")
	for key, holders := range map[string]int{"a": 0, "b": 0, "..": 0, "extended": 1, "shared": 1, "d": 1, "later": 1} {
		lock, err := s.store.Get(t.Context(), key)
		if err != nil || len(lock.Holders) != holders {
			t.Errorf("%s has the holders %v, %v; want %d", key, lock.Holders, err, holders)
		}
	}
	p.press(kb.Escape)
	p.wantShown("latest", "forced", "web-1 is gone")
}

// The button is there for owners whose names have a process, and only if the user may force one of their locks.
func TestReleaseOfAProcessIsOfferedWhereItIsPossible(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("web-1/77/a", "", "a")
	s.lock("billing", "", "b")
	p := s.browse(desktop).waitLive()
	for _, test := range []struct{ uid, key, hidden string }{{"billing", "b", "true"}, {"web-1/77/a", "a", "false"}} {
		p.js(`location.hash = "uid=` + test.uid + `"`)
		p.wantHolder(test.key, test.uid)
		p.want(`document.querySelectorAll("#rows tr").length`, "1")
		p.want(`document.getElementById("process-open").hidden`, test.hidden)
	}
	p.js(`import("./ui/process.js").then(({ offer }) => offer("web-1/77/a", [{ may_force: false, holders: [{ uid: "web-1/77/a" }] }]))`)
	p.want(`document.getElementById("process-open").hidden`, "true")
}

// Of the locks of a process, the page releases those that the token may force, and sends no request for the others.
func TestReleaseOfAProcessSparesWhatTheTokenMayNotForce(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	store := memory.New()
	t.Cleanup(func() { store.Close() })
	token, hash := auth.NewToken()
	file := new(auth.File)
	grants := []auth.Grant{{Verbs: auth.List | auth.Watch}, {Verbs: auth.List | auth.Watch | auth.Force, Prefix: "mine/"}}
	if err := file.Add(auth.Entry{Name: "operator", SHA256: hash, Grants: grants}); err != nil {
		t.Fatal(err)
	}
	handler := api.New(store, api.Options{Keyring: auth.NewKeyring(file), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(handler.Stop)
	for _, key := range []string{"mine/a", "other/b"} {
		if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "web-1/77/a", Keys: holdfast.Keys(key), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	l := desktop
	l.hash = "#uid=web-1/77/a"
	p := serve(t, func(http.Handler) http.Handler { return handler }).browse(l)
	p.want(`document.activeElement.id`, `"token-text"`)
	p.press(token, kb.Enter)
	p.wantHolder("other/b", "web-1/77/a")
	p.js(`document.getElementById("process-open").click()`)
	p.wantShown("process", "This process holds 2 locks.", "not released: you do not have permission to release it")
	p.press("web-1 is gone")
	p.confirm()
	p.wantShown("process", "Released 1 lock. 1 lock was not released.")
	p.wantRemoved("mine/a")
	if asked := p.requests("DELETE"); len(asked) != 1 {
		t.Errorf("%q, want one request, for mine/a", asked)
	}
}

func TestReleaseOfAProcessKeepsDoneMarkers(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.lock("web-1/77/a", "", "tasks/done", "a")
	// These are the uids of the markers of "holdfast run", of TypeScript, and of Go and Python.
	s.lock("web-1/77/once-b", "", "pay/1/done")
	s.lock("web-1/77/once-c/done", "", "pay/2/done")
	endRun := s.lock("web-1/77/once-d", "", "pay/3")
	s.lock("web-1/77/ABCDEFGHIJKLMNOPQRSTUVWXYZ", "", "pay/3/done")
	endRun()
	l := desktop
	l.hash = "#uid=web-1/77/a"
	p := s.browse(l).waitLive()
	p.wantHolder("a", "web-1/77/a")
	p.js(`document.getElementById("process-open").click()`)
	p.wantShown("process", "This process holds 2 locks. 3 done markers are kept", "tasks/done")
	p.press("web-1 is gone")
	p.confirm()
	p.want(`/Released 2 locks held by .*3 done markers are kept/.test(document.body.innerText)`, "true")
	for key, want := range map[string]int{"a": 0, "tasks/done": 0, "pay/1/done": 1, "pay/2/done": 1, "pay/3/done": 1} {
		if lock, err := s.store.Get(t.Context(), key); err != nil || len(lock.Holders) != want {
			t.Errorf("%s has the holders %v, %v; want %d", key, lock.Holders, err, want)
		}
	}
}

func TestPossibleDoneMarkerIsKeptWithoutAHistory(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/history" {
				refuse(w, http.StatusNotFound, `{"error":"not_found","message":"no history"}`)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	p := s.browse(desktop).waitLive()
	p.js(`import("./ui/markers.js").then(async ({ isDoneMarker }) => {
		const holder = { uid: "web-1/77/a", mode: "exclusive", exp: 10000, held: 60000 };
		window.verdicts = [await isDoneMarker("k/done", { ...holder, heard: 60000 }), await isDoneMarker("k/done", { ...holder, heard: 5000 })];
	})`)
	p.want(`String(window.verdicts)`, `"true,false"`)
}

func TestProcessDialogShowsNotesAndRenewalsAndNoticesARestart(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	const uid = "ci-7/123/VQ2HFLL3PXB63SFH"
	s.lockFor(time.Hour, uid, "DO NOT INTERRUPT", "migrate")
	p := s.browse(screen{width: 390, height: 844, hash: "#uid=" + uid}).waitLive()
	p.wantHolder("migrate", uid)
	p.js(`document.getElementById("process-open").click()`)
	p.wantShown("process", "DO NOT INTERRUPT", "A healthy owner will renew by")
	p.want(`document.getElementById("process").innerText.includes("dead")`, "false")

	s.down()
	s.store.Close()
	s.store = memory.New()
	s.up()
	p.press("ci-7 is gone")
	p.confirm()
	p.wantShown("process-wrong", "Cancel and open this dialog again")
	p.want(`document.getElementById("process").innerText.includes("as_of")`, "false")
	p.want(releaseIsDisabled, "true")
}

// The dialog advises the user to wait for a renewal, so it must show one when it comes.
func TestProcessDialogShowsRenewalsWhileItIsOpen(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	const alive, finished = "ci-7/123/VQ2HFLL3PXB63SFH", "ci-7/123/MFRGGZDFMZTWQ2LK"
	s.lock(alive, "", "migrate")
	unlock := s.lock(finished, "", "cache")
	p := s.browse(screen{width: 390, height: 844, hash: "#uid=ci-7/123"}).waitLive()
	p.wantHolder("migrate", alive)
	p.js(`document.getElementById("process-open").click()`)
	p.wantShown("process", "This process holds 2 locks.", "No renewal for")

	unlock()
	s.lock(finished, "", "cache", "later")
	if _, err := s.store.Extend(t.Context(), holdfast.ExtendRequest{UID: alive, Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	p.wantShown("process", "Last renewed", "acquired again since this dialog opened")

	p.press("ci-7 is gone")
	p.confirm()
	p.wantShown("process", "Released 0 locks. 2 locks were not released.")
	s.wantHolders("migrate", alive)
	s.wantHolders("cache", finished)
	s.wantHolders("later", finished)
}
