package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

// tap touches the center of the element that expression returns. The events carry the given time,
// so a stalling machine cannot turn a double tap into two single taps.
func (p *tab) tap(expression string, when time.Time) {
	p.t.Helper()
	center := run(p, chromedp.Evaluate[[2]float64](
		`((box) => [box.left + box.width / 2, box.top + box.height / 2])(`+expression+`.getBoundingClientRect())`))
	p.js(`window.isClicked = false, addEventListener("click", () => setTimeout(() => (isClicked = true)), { capture: true, once: true })`)
	timestamp := input.TimeSinceEpoch(float64(when.UnixMicro()) / 1e6)
	send(p, input.DispatchTouchEvent, input.DispatchTouchEventParams{
		Type: "touchStart", TouchPoints: []*input.TouchPoint{{X: center[0], Y: center[1]}}, Timestamp: timestamp,
	})
	send(p, input.DispatchTouchEvent, input.DispatchTouchEventParams{Type: "touchEnd", TouchPoints: []*input.TouchPoint{}, Timestamp: timestamp})
	p.want("isClicked", "true")
}

// What lies under the second tap depends on the fonts, so the test aims it at each control.
func TestDoubleTapOnReleaseSelectsNoOwner(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for _, l := range []screen{{width: 390, height: 720}, {width: 430, height: 900}} {
		t.Run(fmt.Sprintf("%dx%d", l.width, l.height), func(t *testing.T) {
			t.Parallel()
			s := serve(t)
			for i := range 3 {
				s.shareWith(fmt.Sprint("gpu-node-", i+1), "")
			}
			p := s.browse(l).waitLive()
			send(p, emulation.SetTouchEmulationEnabled, emulation.SetTouchEmulationEnabledParams{Enabled: true})
			p.want(row("gpu")+`?.querySelector(".others").textContent`, `"+2"`)
			const checked = `document.querySelectorAll("#force :checked").length`
			owner := choice("gpu-node-1") + `.querySelector("label")`

			first := time.Now()
			p.tap(row("gpu")+`.querySelector(".release")`, first)
			for _, target := range []string{owner, `document.getElementById("force-all")`, `document.getElementById("force-cancel")`} {
				p.tap(target, first.Add(150*time.Millisecond))
				if got, want := p.js(`[`+checked+`, document.activeElement.id]`), `[0,"force-reason"]`; got != want {
					t.Fatalf("after a second tap on %s, the selected boxes and the focus are %s, want %s", target, got, want)
				}
			}

			p.js(choice("gpu-node-2") + `.querySelector("input").focus()`)
			p.press(" ")
			p.wantShown("force-do", "Release 1 of 3")
			p.js(`window.hasRead = false, setTimeout(() => (hasRead = true), 700)`)
			p.want("hasRead", "true")
			p.tap(owner, time.Now())
			p.wantShown("force-do", "Release 2 of 3")
		})
	}
}

func TestEnterDoesNotPointToADisabledButton(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlocks := []func(){s.shareWith("gpu-node-1", ""), s.shareWith("gpu-node-2", "")}
	p := s.openSharedDialog(desktop, 2)
	const message = `document.getElementById("force-wrong").textContent`
	p.press("hangs", kb.Enter)
	p.wantText(message, "Select an owner to release.")
	p.js(choice("gpu-node-2") + `.querySelector("input").click()`)
	p.wantText(message, "")
	p.press(kb.Enter)
	p.wantText(message, "To confirm, use the Release button.")

	for _, unlock := range unlocks {
		unlock()
	}
	p.wantShown("force-facts", "No longer held")
	p.press(kb.Enter)
	p.wantText(message, "Nothing is left to release.")
}
