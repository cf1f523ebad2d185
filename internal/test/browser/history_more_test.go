package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"holdfast/internal/test/needs"
)

// wantAfterShowMore presses Show more at the end of the page. It waits until the table has the given
// number of rows, and the row of key is on the screen.
func (p *tab) wantAfterShowMore(rows int, key string) {
	p.t.Helper()
	p.want(`document.getElementById("past-more").checkVisibility()`, "true")
	p.js(`document.getElementById("past-more").focus(), scrollTo(0, document.body.scrollHeight)`)
	p.press(kb.Enter)
	p.want(historyRows+".length", fmt.Sprint(rows))
	row := historyRows + "[" + historyKeys + ".indexOf(" + quote(key) + ")]"
	p.want(`((box) => box.top >= 0 && box.bottom <= innerHeight)(`+row+`.getBoundingClientRect())`, "true")
}

func (s *testServer) holdSessions(n int) {
	for i := range n {
		s.hold("web-1", fmt.Sprintf("session/%03d", i))
	}
}

func TestShowMoreRevealsRowsAboveOldLocks(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for _, l := range []screen{{width: 1280, height: 600}, {width: 390, height: 844}} {
		s := serve(t)
		s.holdSessions(30)
		s.record("invoice/", 300)
		l.hash = "#view=history"
		p := s.browse(l).waitLive()
		p.wantAfterShowMore(130, "invoice/0249")
		p.wantAfterShowMore(180, "invoice/0199")
		p.want(`document.activeElement.id`, `"past-more"`)

		// An entry that arrives with the older ones must not take the reader to the top.
		p.setHidden(true)
		s.record("order/", 1)
		p.wantAfterShowMore(231, "invoice/0149")
	}
}

func TestShowMorePrefersOlderEntriesToFurtherHeldLocks(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.record("invoice/", 100)
	s.holdSessions(200)
	p := s.browse(at("#view=history")).waitLive()
	p.wantAfterShowMore(200, "invoice/0049")
	p.wantAfterShowMore(250, "session/099")
}
