package browser

import (
	"fmt"
	"testing"

	"holdfast/internal/test/needs"
)

func TestNameOfAnOwnerStandsForAllLocksOfItsProcess(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	unlock := s.lock("ci-7/123/VQ2HFLL3PXB63SFH", "", "build")
	s.lock("ci-7/123/MFRGGZDFMZTWQ2LK", "", "cache")
	s.lock("ci-7/123/once-NNWG23TPOBYXE43U", "", "deploy")
	s.lock("ci-7/1234/MMENJTNMRF5WBYLT", "", "other-process")
	s.lock("eu-ci-7/123/DO4R6LEJSRMMENJT", "started by ci-7/123/", "other-host")
	p := s.browse(desktop).waitLive()
	p.wantHolder("build", "ci-7/123/VQ2HFLL3PXB63SFH")
	p.js(row("build") + `.querySelector(".owner .uid").click()`)
	p.wantText(rowKeys, "build cache deploy")
	unlock()
	p.wantText(rowKeys, "cache deploy")
	p.want(`document.getElementById("process-open").hidden`, "false")

	p.js(`location.hash = "#view=history&uid=ci-7/123"`)
	p.wantText(`[...document.querySelectorAll("#past-rows .key")].map((key) => key.textContent).sort().join(" ")`, "build cache deploy")

	for i := range 25 { // more than the page of a key shows at first
		s.enqueue(fmt.Sprintf("web-%d/47/VQ2HFLL3PXB63SFH", i+1), "", "cache")
	}
	s.enqueue("laptop/MMENJTNMRF5WBYLTDO4R6LEJSR", "", "cache")
	for _, test := range [][2]string{
		{"ci-7/123", "This owner holds the key."}, {"web-25/47", "Position 25 of 26"}, {"laptop", "Position 26 of 26"}, {"ci-7/12", "not holding or waiting"},
	} {
		p.js(`location.hash = "#key=cache&uid=` + test[0] + `"`)
		p.wantShown("key-place", test[1])
	}
}
