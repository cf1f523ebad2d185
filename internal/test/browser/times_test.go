package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

// The command line is tested with the same cases.
func TestBrowserReadsTheTimesOfTheCommandLine(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	file, err := os.ReadFile("../../http/ui/testdata/times.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Zone, Now string
		Times     map[string]string
	}
	if err := json.Unmarshal(file, &cases); err != nil {
		t.Fatal(err)
	}
	p := serve(t).browse(screen{width: 1280, height: 900, hash: "#view=history"}).waitLive()
	p.js(`import("./ui/when.js").then(({ addressed, spanOf }) => (window.read = (text, now) =>
		Object.values(spanOf(addressed(text, new Date(now)) ?? "") ?? {}).map((time) => new Date(time).toISOString().slice(0, 19)).join(" to ")))`)
	p.want(`typeof read`, `"function"`)
	for _, test := range cases {
		send(p, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: test.Zone})
		for text, want := range test.Times {
			if got := p.js(fmt.Sprintf("read(%s, %s)", quote(text), quote(test.Now))); got != quote(want) {
				t.Errorf("%s: %q: got %s, want %q", test.Zone, text, got, want)
			}
		}
	}

	send(p, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "UTC"})
	p.js(`document.getElementById("past-at").value = "2026-03-01"; document.getElementById("past-at").dispatchEvent(new Event("change"))`)
	p.want(`location.hash.includes("at=2026-03-01T00")`, "true")
	p.wantText(`document.getElementById("past-at").value`, "2026-03-01")
}

// enterTime replaces the text in the field At time, and presses Enter.
func (p *tab) enterTime(text string) {
	p.t.Helper()
	p.js(`document.getElementById("past-at").focus(), document.getElementById("past-at").select()`)
	p.press(text, kb.Enter)
}

func TestNobodyHoldsAKeyInTheFuture(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.hold("carol", "deploy")
	s.enqueue("dave", "", "deploy")
	for i := range 70 { // more than fit on a page
		s.hold("web-1", fmt.Sprint("session/", i))
	}
	for _, hash := range []string{"#key=deploy", "#view=history&prefix=deploy", "#view=history"} {
		p := s.browse(at(hash)).waitLive()

		// Only the server's clock decides what is in the future.
		p.advanceClock(96 * time.Hour)
		p.enterTime(time.Now().Add(48 * time.Hour).Format(time.DateOnly))
		p.wantShown("past-answer", "Unknown: that time is in the future.")
		p.wantShown("past-facts", "The server's clock showed ")
		p.want(`document.querySelectorAll("#past-rows tr, #past-list li").length`, "0")
		p.want(`document.getElementById("past-more").checkVisibility()`, "false")

		p.advanceClock(-192 * time.Hour)
		p.enterTime(time.Now().Format(time.RFC3339))
		p.wantShown("past", "dave")
	}
}

func TestDayFromAnotherTimeZoneIsShownAsARange(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const shown = `document.getElementById("past-at").value + " " + document.getElementById("past-when").innerText.replace(/At time|Show all/g, "").trim()`
	s := serve(t)
	open := func(zone, hash string) *tab {
		p := s.browse(screen{width: 390, height: 844, hash: hash})
		send(p, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: zone})
		run(p, chromedp.Reload())
		return p.waitLive()
	}
	tokyo := open("Asia/Tokyo", "#key=deploy")
	tokyo.enterTime("2026-03-01")
	tokyo.want(`location.hash.includes("at=")`, "true")
	tokyo.wantShown("past-answer", "Unknown")
	tokyo.wantText(shown, "2026-03-01 ")

	p := open("America/Los_Angeles", run(tokyo, chromedp.Evaluate[string]("location.hash")))
	p.wantText(shown, "2026-02-28 07:00 to 2026-03-01 06:59 (PST)")
	p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
	p.want(contrast, `""`)
	p.enterTime("2026-02-28 08:00")
	p.wantText(shown, "2026-02-28 08:00 ")
	p.enterTime("2025-11-02 01:30") // the clocks showed this time twice
	p.wantText(shown, "2025-11-02 01:30 to 2025-11-02 01:30 (PST)")
}
