package browser

import (
	"fmt"
	"testing"
	"time"
)

// A text field updates the address only after a short pause in typing. If the user leaves the view
// during that pause, the update must not take them back or change the new view.
func TestLeavingAViewDiscardsWhatWasJustTyped(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("web-118", "", "deploy")
	p := s.browse(desktop).waitLive()
	for _, c := range []struct{ from, field, to string }{
		{from: "#search=dep", field: "search", to: "#key=deploy"},
		{from: "#key=deploy", field: "key-uid", to: "#search=dep"},
		{from: "#view=jobs", field: "jobs-prefix", to: "#key=deploy"},
	} {
		open := func(hash string) string {
			// The event is dispatched here, so that no timer can fire before the UI has seen the address.
			return fmt.Sprintf(`location.hash = %q, dispatchEvent(new Event("hashchange"))`, hash)
		}
		field := fmt.Sprintf(`document.getElementById(%q)`, c.field)
		p.js(open(c.from))
		before := p.js(field + `.value`)
		p.js(field + `.value = "typed", ` + field + `.dispatchEvent(new Event("input", { bubbles: true })), ` + open(c.to))
		time.Sleep(time.Second) // longer than the pause
		if got, want := p.js(`location.hash`), fmt.Sprintf("%q", c.to); got != want {
			t.Errorf("after typing in #%s and leaving, the address is %s; want %s", c.field, got, want)
		}
		p.js(open(c.from))
		p.want(field+`.value`, before)
	}
}
