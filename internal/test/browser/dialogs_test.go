package browser

import (
	"net/http"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

// releaseDialogs maps the id of each dialog that releases locks to the button that opens it.
var releaseDialogs = map[string]string{
	"force":   `document.querySelector("#rows .release")`,
	"process": `document.getElementById("process-open")`,
}

// openFailingDialog opens one of releaseDialogs for a new lock. Each release waits for a value from
// the returned channel, and then fails.
func openFailingDialog(t *testing.T, id string) (*tab, chan<- struct{}) {
	t.Helper()
	fail := make(chan struct{}, 1)
	s := serve(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodDelete {
				next.ServeHTTP(w, r)
				return
			}
			select {
			case <-fail:
			case <-r.Context().Done():
			}
			refuse(w, http.StatusServiceUnavailable, `{"error":"unavailable","message":"no leader"}`)
		})
	})
	s.lock("web-1/77/a", "", "k")
	p := s.browse(at("#uid=web-1/77/a")).waitLive()
	p.want(releaseDialogs[id]+"?.checkVisibility()", "true")
	p.js(releaseDialogs[id] + ".click()")
	p.want(releaseIsDisabled, "false")
	return p, fail
}

func TestDialogMessageDisappearsWithItsCause(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for id := range releaseDialogs {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			p, fail := openFailingDialog(t, id)
			message := `document.getElementById("` + id + `-wrong").textContent`
			p.confirm()
			p.press(" ")
			p.wantText(message, "Enter a reason.")
			p.press("stuck")
			p.wantText(message, "")

			p.press(kb.Enter)
			p.wantText(message, "To confirm, use the Release button.")
			p.confirm()
			p.wantText(message, "")
			fail <- struct{}{}
			p.wantShown(id, "no leader")
			p.press(" again")
			p.wantShown(id, "no leader")
		})
	}
}

func TestHintsDisappearWhenTheyCannotBeFollowed(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	first, second := s.shareWith("gpu-node-1", ""), s.shareWith("gpu-node-2", "")
	p := s.openSharedDialog(desktop, 2)
	const message = `document.getElementById("force-wrong").textContent`
	p.js(choice("gpu-node-1") + `.querySelector("input").click()`)
	p.press("hangs", kb.Enter)
	p.wantText(message, "To confirm, use the Release button.")
	first()
	p.want(releaseIsDisabled, "true")
	p.wantText(message, "")

	p.press(kb.Enter)
	p.wantText(message, "Select an owner to release.")
	second()
	p.wantText(message, "")
}

// waitForFrames waits until the browser has drawn twice. By then, it has removed the focus from a
// disabled control.
func (p *tab) waitForFrames() {
	p.t.Helper()
	p.js(`window.isDrawn = false, requestAnimationFrame(() => requestAnimationFrame(() => (isDrawn = true)))`)
	p.want("isDrawn", "true")
}

func TestFocusStaysInTheDialogWhenAReleaseFails(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for id := range releaseDialogs {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			p, fail := openFailingDialog(t, id)
			p.press("stuck", kb.Tab, kb.Tab, kb.Enter)
			p.want(releaseIsDisabled, "true")
			p.waitForFrames()
			p.press(kb.Enter) // must not cancel the release
			p.want(`document.activeElement.closest("dialog[open]")?.id ?? "outside"`, quote(id))
			fail <- struct{}{}
			p.wantShown(id, "no leader")
			p.wantText(`document.activeElement.id`, id+"-do")
		})
	}
}

func TestFocusKeepsItsPlaceWhenItsOwnerUnlocks(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlock := s.shareWith("gpu-node-1", "")
	s.shareWith("gpu-node-2", "")
	p := s.openSharedDialog(desktop, 2)
	p.js(choice("gpu-node-1") + `.querySelector("input").focus()`)
	unlock()
	p.wantShown("force-facts", "Held by 1 owner")
	p.waitForFrames()
	p.want(choice("gpu-node-1")+`.contains(document.activeElement)`, "true")
	p.press(kb.Tab, " ")
	p.wantShown("force-do", "Release 1 of 1")
}
