package browser

import (
	"fmt"
	"testing"
	"time"
)

// Why did the job not run here? Another machine has done it, and its key is free.
func TestJobThatIsDone(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const by = "batch-2/812/VQ2HFLL3PXB63SFH"
	endRun := s.lock(by, "", "report/1")
	s.lockFor(20*time.Hour, by, "nightly", "report/1/done")
	endRun()
	s.lock("now", "", "report/2")
	s.lock(by, "failed with status 3: nightly", "report/3")()
	p := s.browse(desktop).waitLive()
	p.js(`document.getElementById("done").click()`)
	p.wantHolder("report/1/done", by)
	p.wantText(row("report/1/done")+`.querySelector(".mode").textContent`, "job done")
	p.wantText(row("report/1/done")+`.querySelector(".tag").textContent`, "done")
	p.expand("report/1/done")
	p.want(`/^expires in (20 h|19 h 59 min)$/.test(`+row("report/1/done")+`.querySelector(".holder .left").textContent)`, "true")
	p.want(`/^done \d+ s ago$/.test(`+row("report/1/done")+`.querySelector(".holder .since").textContent)`, "true")

	p.js(`location.hash = "#key=report/1"`)
	p.wantShown("key-state", "not held: the job is done", "The job was completed by batch-2/812", "Its done mark expires at ")
	p.want(contrast, `""`)
	p.js(`document.querySelector("#key-free a").click()`)
	p.wantShown("key-state", "job done")
	p.js(`document.getElementById("key-release").click()`)
	p.wantShown("force", "marks the job report/1 as done. If you release it, the job runs again")
	p.press("no report came")
	p.confirm()
	p.wantShown("toast", "Released")
	p.js(`location.hash = "#key=report/1"`)
	p.wantShown("key-state", "The job was completed by batch-2/812", "Its done mark ended at ")
	p.js(`location.hash = "#key=report/3"`)
	p.wantShown("key-last", "batch-2/812", "and failed with status 3\nNote: nightly")
	p.js(`location.hash = "#key=report/2"`)
	p.wantShown("key-state", "exclusive")
	p.js(`document.getElementById("key-release").click()`)
	p.wantShown("force", "two processes may act at the same time")
}

func TestDoneMarkersAreHiddenUntilRequested(t *testing.T) {
	t.Parallel()
	s := serve(t)
	for i := range 60 { // more than a page
		s.lock(runUID("batch"), "", fmt.Sprintf("a-job-with-a-name-that-is-too-long-for-the-column-%02d/2026-03-01/done", i))
	}
	s.lock("web", "", "order/1")
	p := s.browse(laptop).waitLive()
	p.wantText(rowKeys, "order/1")
	p.wantShown("done-label", "Done markers (60)")

	p.js(`document.getElementById("done").click()`)
	p.wantText(`location.hash`, "#done=true")
	p.wantShown("range", "1 to 50")
	p.wantText(`document.querySelector("#rows .head").nextSibling.data`, "2026-03-01")
	p.want(`((link) => link.scrollWidth <= link.clientWidth)(document.querySelector("#rows .open"))`, "true")

	p.js(`location.hash = "#sort=problems"`)
	p.wantText(rowKeys, "order/1")
	p.js(`location.hash = "#search=column-07"`)
	p.wantShown("empty", "only done markers")
	p.wantShown("done-label", "Done markers (1)")
}

func TestOrdinaryLockOnAKeyThatEndsInDone(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.lock("board-1", "", "tasks/done")
	endRun := s.lock(runUID("web-1"), "", "tasks/1")
	s.lock("web-1/812/VQ2HFLL3PXB63SFH", "", "tasks/1/done") // only the history shows that this is a marker
	endRun()
	p := s.browse(screen{width: 1280, height: 900, hash: "#search=tasks"}).waitLive()
	p.wantText(rowKeys, "tasks/done")
	p.wantShown("done-label", "Done markers (1)")
	p.wantText(row("tasks/done")+`.querySelector(".tag").textContent`, "")
	p.js(`location.hash = "#key=tasks/done"`)
	p.wantText(`document.getElementById("key-mode").textContent`, "exclusive")
	p.js(`document.getElementById("key-release").click()`)
	p.wantShown("force", "If the owner is still running", "If tasks is a job")
}
