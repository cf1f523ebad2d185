package browser

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"holdfast"
	"holdfast/internal/test/needs"
)

// choice returns an expression for the first row of the dialog that contains text.
func choice(text string) string {
	return `[...document.querySelectorAll("#force-notes li")].find((item) => item.textContent.includes(` + quote(text) + `))`
}

func TestClickOnOneOwnerOfASharedLockReleasesOnlyThatOwner(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for _, hash := range []string{"#search=gpu", "#search=node-1", "#uid=gpu-node-1"} {
		s := serve(t)
		for i := range 4 {
			s.share(fmt.Sprint("gpu-node-", i+1), "gpu", 4, 10*time.Minute)
		}
		p := s.browse(at(hash)).waitLive()
		p.want(row("gpu")+`?.querySelector(".others").textContent`, `"+3"`)
		p.js(row("gpu") + `.querySelector(".release").click()`)
		p.press("node 3 has crashed")
		p.js(choice("gpu-node-3") + `.querySelector("input").click()`)
		p.confirm()
		p.wantShown("toast", "Released")
		s.wantHolders("gpu", "gpu-node-1", "gpu-node-2", "gpu-node-4")
	}
}

// shareWith takes or renews a shared lock without a limit on the key "gpu", and returns the function
// that unlocks it.
func (s *testServer) shareWith(uid, note string) (unlock func()) {
	s.t.Helper()
	var grant struct{ Tokens []holdfast.Token }
	err := s.post(s.t.Context(), "/lock", fields{"uid": uid, "keys": "gpu", "mode": "shared", "exp": 600_000, "note": note}, &grant)
	if err != nil || len(grant.Tokens) != 1 {
		s.t.Fatalf("lock as %s: got %v, %v", uid, grant, err)
	}
	return s.unlocker(uid, grant.Tokens)
}

// openSharedDialog opens the dialog of the key "gpu", which has the given number of owners.
func (s *testServer) openSharedDialog(l screen, owners int) *tab {
	s.t.Helper()
	l.hash = "#key=gpu"
	p := s.browse(l).waitLive()
	p.wantShown("key-mode", fmt.Sprint("shared by ", owners))
	p.js(`document.getElementById("key-release").click()`)
	return p
}

// corners is an expression for the positions of the dialog's checkboxes.
const corners = `[...document.querySelectorAll("#force [type=checkbox]")].map((box) => box.getBoundingClientRect()).map(({ x, y }) => [x, y])`

// wantCorners checks the positions of the dialog's checkboxes after the next frame.
func (p *tab) wantCorners(step, want string) {
	p.t.Helper()
	p.js(`window.isDrawn = false, requestAnimationFrame(() => setTimeout(() => isDrawn = true))`)
	p.want("isDrawn", "true")
	if got := p.js(corners); got != want {
		p.t.Fatalf("after %s, the checkboxes are at\n%s, want\n%s", step, got, want)
	}
}

func TestNoCheckboxMovesWhileTheDialogIsOpen(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	pod := func(i int) string { return runUID(fmt.Sprint("image-resizer-production-7d9c6b5f4-x2k", i)) }
	for _, test := range []struct {
		screen
		owners     int
		isScrolled bool
	}{
		{screen{width: 320, height: 568}, 4, false},
		{screen{width: 320, height: 568}, 30, true},
		{screen{width: 1280, height: 900}, 3, false},
		{screen{width: 1280, height: 650}, 30, true},
	} {
		t.Run(fmt.Sprintf("%d owners at %dx%d", test.owners, test.width, test.height), func(t *testing.T) {
			t.Parallel()
			s := serve(t, func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.Method != http.MethodDelete {
						next.ServeHTTP(w, r)
						return
					}
					refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"`+strings.Repeat("no leader ", 40)+`"}`)
				})
			})
			var unlocks, newer []func()
			for i := range test.owners {
				unlocks = append(unlocks, s.shareWith(pod(i), []string{"", "resizing", strings.Repeat("a long note ", 9)}[i%3]))
			}
			p := s.openSharedDialog(test.screen, test.owners)
			if test.isScrolled {
				p.js(`document.querySelector("#force-notes li:last-child").scrollIntoView()`)
			}
			before := p.js(corners)
			check := func(step string, texts ...string) {
				t.Helper()
				p.wantShown("force", texts...)
				p.wantCorners(step, before)
				for _, id := range []string{"force-key", "force-reason", "force-cancel", "force-do"} {
					p.want(isOnFirstScreen(`document.getElementById("`+id+`")`), "true")
				}
			}

			s.shareWith(pod(0), strings.Repeat("do not interrupt ", 9))
			s.shareWith(pod(2), "almost done")
			check("new notes", "do not interrupt", "almost done")
			for note, want := range map[string]string{"do not interrupt": "true", "almost done": "false"} {
				p.want(choice(note)+`.textContent.includes("Note scrolls")`, want)
			}
			unlocks[1]()
			check("an unlock", fmt.Sprint("Held by ", test.owners-1))
			for i := range 5 {
				newer = append(newer, s.shareWith(pod(100+i), ""))
			}
			check("new owners", "Now also held by", "more owners")
			p.want(`((notice) => notice.scrollHeight <= notice.clientHeight)(document.getElementById("force-newer"))`, "true")
			p.press("hangs")
			p.js(`document.getElementById("force-all").click()`)
			p.confirm()
			check("an error", "Not released: no leader")
			for _, id := range []string{"force-newer", "force-wrong"} {
				p.want(isOnFirstScreen(`document.getElementById("`+id+`")`), "true")
			}
			p.want(contrast, `""`)
			p.press(kb.Enter)
			check("a shorter error", "To confirm")
			for _, unlock := range append(newer, unlocks...) {
				unlock()
			}
			p.wantText(`document.getElementById("force-newer").textContent`, "")
			check("the last unlock", "No longer held by")
			p.want(`document.querySelectorAll("#force [type=checkbox]:is(:enabled, :checked)").length`, "0")
			p.want(releaseIsDisabled, "true")
		})
	}
}

// A browser may scroll to keep the topmost visible text in place when that text moves.
func TestNoCheckboxMovesWhenANoteChangesAtTheTopOfTheList(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	for i := range 20 {
		s.shareWith(fmt.Sprint("gpu-node-", 10+i), "epoch 0")
	}
	p := s.openSharedDialog(screen{width: 1280, height: 650}, 20)
	s.shareWith("gpu-node-12", "epoch 1")
	p.wantShown("force", "epoch 1")
	p.js(choice("gpu-node-12") + `.querySelector(".age").scrollIntoView()`)
	before := p.js(corners)
	p.wantCorners("scrolling", before)

	s.shareWith("gpu-node-12", strings.Repeat("uploading the checkpoint ", 8))
	p.wantShown("force", "uploading")
	p.wantCorners("a longer note", before)
}

// On a phone in landscape, the whole dialog scrolls, and a new message moves the focused reason.
func TestNoCheckboxMovesWhenAMessageAppearsOnALowScreen(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.shareWith("gpu-node-1", "")
	s.shareWith("gpu-node-2", "")
	p := s.openSharedDialog(screen{width: 667, height: 375}, 2)
	p.js(`document.getElementById("force-do").scrollIntoView()`)
	before := p.js(corners)
	p.wantCorners("scrolling", before)

	s.shareWith("gpu-node-3", "")
	p.wantShown("force", "Now also held by")
	p.wantCorners("a new owner", before)
}

func TestDialogTellsTheOwnersOfASharedLockApart(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	const first, second = "web-1/47/AAAAAAAAAAAAAAAAAAAAAAAAAA", "web-1/47/BBBBBBBBBBBBBBBBBBBBBBBBBB"
	note := strings.Repeat("training the ranking model, ", 5)
	for uid, weight := range map[string]int{first: 8, second: 8, runUID("web-2"): 24} {
		keys := []fields{{"key": "gpu", "mode": "shared", "limit": 64, "weight": weight}}
		if err := s.post(t.Context(), "/lock", fields{"uid": uid, "keys": keys, "exp": 600_000, "note": note}, nil); err != nil {
			t.Fatal(err)
		}
	}
	p := s.openSharedDialog(screen{width: 320, height: 568}, 3)
	p.want(isOnFirstScreen(`document.getElementById("force-warning")`), "true")
	p.want(`((box) => document.elementFromPoint(box.x + 8, box.y + 8).type)(document.querySelector("#force-notes input").getBoundingClientRect())`, `"checkbox"`)
	p.wantShown("force-notes", "weight 24", "weight 8 · fencing token ", first, second, "Renewal due in")
	p.want(`[...document.querySelectorAll("#force-notes .note")].map(({ textContent, parentElement: box }) => textContent === `+quote(note)+
		` && box.scrollHeight <= box.clientHeight && box.scrollWidth <= box.clientWidth)`, "[true,true,true]")
	p.press("hangs")
	p.js(choice(second) + `.querySelector("input").click()`)
	p.confirm()
	p.wantShown("toast", "Released")
	s.wantHolders("gpu", first, runUID("web-2"))
}

// isUnclipped returns an expression for whether the text that matches pattern lies within every
// element that could clip it. pattern is a JavaScript regular expression.
func isUnclipped(element, pattern string) string {
	return `((root, pattern) => {
		const node = [...root.querySelectorAll("*")].flatMap((e) => [...e.childNodes]).find((n) => pattern.test(n.nodeValue));
		if (!node) return "no such text";
		const match = pattern.exec(node.nodeValue), range = new Range();
		range.setStart(node, match.index);
		range.setEnd(node, match.index + match[0].length);
		const text = range.getBoundingClientRect();
		for (let e = node.parentElement; e !== root; e = e.parentElement) {
			const box = e.getBoundingClientRect();
			if (text.right > box.right + 1 || text.bottom > box.bottom + 1) return "clipped: " + e.textContent;
		}
		return true;
	})(` + element + `, ` + pattern + `)`
}

func TestSharedDialogShowsTheLastRenewalOnAPhone(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	var renewal atomic.Value
	renewal.Store(`"heard":12000,"due":1188000`)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/locks" {
				next.ServeHTTP(w, r)
				return
			}
			const holder = `{"uid":%q,"version":%d,"mode":"shared","exp":1800000,"held":9000000,%s}`
			fmt.Fprintf(w, `{"locks":[{"key":"gpu","holders":[`+holder+`,`+holder+`],"waiters":[]}]}`,
				runUID("web-1"), 1, renewal.Load(), runUID("web-2"), 2, `"heard":754000,"due":446000`)
		})
	})
	p := s.openSharedDialog(screen{width: 360, height: 720}, 2)
	for _, text := range []string{"/Last renewed 12 min 34 s ago/", "/Renewal due in 7 min 26 s/"} {
		p.want(isUnclipped(choice("web-2"), text), "true")
	}
	before := p.js(corners)

	renewal.Store(`"heard":1954000,"due":-754000`)
	s.hold("web-1", "gpu") // the event refreshes the dialog
	for _, text := range []string{"/Last renewed 32 min 34 s ago/", "/12 min 34 s overdue/"} {
		p.want(isUnclipped(choice("web-1"), text), "true")
	}
	p.wantCorners("a missed renewal", before)
}
