package browser

import (
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// The button that has opened a dialog has the focus again after it. A space in what the user types next opens the dialog once more.
func TestTypedTextReleasesNothing(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("web-1/77/a", "", "k")
	for _, test := range []struct{ hash, button, dialog string }{
		{"", `document.querySelector("#rows .release")`, "force"},
		{"#key=k", `document.getElementById("key-release")`, "force"},
		{"#uid=web-1/77/a", `document.getElementById("process-open")`, "process"},
	} {
		l := desktop
		l.hash = test.hash
		p := s.browse(l).waitLive()
		open := `document.getElementById("` + test.dialog + `").open`
		p.want(test.button+`?.checkVisibility()`, "true")
		p.js(test.button + `.focus()`)
		p.press(kb.Enter)
		p.want(open, "true")
		p.press(kb.Escape)
		p.want(open, "false")
		p.press("anna anna")
		p.want(releaseIsDisabled, "false") // the dialog of a process first loads its locks
		p.press(kb.Enter)
		p.wantShown(test.dialog+"-wrong", "To confirm, use the Release button")
		p.press(kb.Escape)
		p.slash()
		p.press("nightly report", kb.Enter)
		p.wantText(`document.getElementById("search").value`, "nightly report")
		p.want(`document.querySelectorAll("#rows tr").length`, "0") // shows that the server has responded to the earlier requests
		if asked := p.requests("DELETE"); len(asked) > 0 {
			t.Errorf("%s: the page has sent %q", test.button, asked)
		}
	}
}

func TestSlashReachesTheSearchExceptFromTextFields(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("a", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "a")
	for _, from := range []struct{ hash, focused string }{
		{"", "#waited"}, {"", "#sort"}, {"", "#rows .release"}, {"", "#rows .open"}, {"", "#next"},
		{"#key=k", "#key-name"}, {"#key=k", "#key-copy"}, {"#at=2026-12-20T02:10:00.000Z", "#key-back"},
	} {
		p.js(`location.hash = ` + quote(from.hash))
		p.want(`document.getElementById("key").hidden`, map[bool]string{true: "true", false: "false"}[from.hash == ""])
		p.js(`document.getElementById("pager").hidden = document.getElementById("next").disabled = false`)
		p.js(`document.querySelector(` + quote(from.focused) + `).focus()`)
		p.slash()
		p.want(`document.activeElement.id`, `"search"`)
	}
	p.press("a/b") // in the field, it is a character
	p.wantText(`document.getElementById("search").value`, "a/b")
	p.js(`document.getElementById("all-at").focus()`)
	p.slash()
	p.wantText(`document.getElementById("all-at").value`, "/")
}

func TestSlashDoesNotDiscardAnOpenDialog(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.shareWith("gpu-node-1", "")
	s.shareWith("gpu-node-2", "")
	p := s.openSharedDialog(desktop, 2)
	p.press("hangs")
	p.js(choice("gpu-node-2") + `.querySelector("input").focus()`)
	p.press(" ")
	p.slash()
	p.want(`document.getElementById("force").open`, "true")
	p.wantText(`location.hash`, "#key=gpu")
	p.confirm()
	p.wantShown("toast", "Released")
	s.wantHolders("gpu", "gpu-node-1")
}

// The dialog would be above another page.
func TestDialogClosesWhenThePageChanges(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("a", "", "k")
	p := s.browse(desktop).waitLive()
	p.wantHolder("k", "a")
	p.js(`document.querySelector("#rows .open").click()`)
	p.wantShown("key-state", "exclusive")
	p.js(`document.getElementById("key-release").click()`)
	p.want(`document.getElementById("force").open`, "true")
	p.js(`history.back()`)
	p.want(`document.getElementById("key").hidden`, "true")
	p.want(`document.getElementById("force").open`, "false")
}
