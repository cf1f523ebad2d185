package browser

import (
	"fmt"
	"testing"
	"time"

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
