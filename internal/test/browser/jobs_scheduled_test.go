package browser

import (
	"testing"
	"time"

	"holdfast/internal/locks/jobs"
)

// succeedOnSchedule records a success of a scheduled job, whose next success is due at the given time.
func (s *testServer) succeedOnSchedule(key string, due time.Time) {
	s.t.Helper()
	unlock := s.lock(runUID("web-1"), "", key)
	s.lockFor(time.Hour, runUID("web-1"), jobs.DueNote(due, ""), key+jobs.DoneSuffix)
	unlock()
}

func TestScheduledJobsShowWhenTheyAreDueAndFailuresShowTheirKey(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const failedKey = "billing/<b>invoices</b>-for-all-customers-in-every-region/2026-03-02T01:00Z"
	s.succeedOnSchedule("report/2026-03-02T01:00Z", time.Now().Add(72*time.Hour+15*time.Minute))
	s.succeedOnSchedule("import/2026-03-02T01:00Z", time.Now().Add(-time.Hour))
	s.finishRun("web-2", failedKey, "failed with status 3")
	const failedRow = `document.querySelector('#job-rows [data-outcome="failed"]')`
	for _, size := range []screen{{width: 1280, height: 800}, {width: 390, height: 844, dark: true}} {
		size.hash = "#view=jobs"
		p := s.browse(size).waitLive()
		p.wantShown("jobs", "3 jobs, 1 failed or lost, 1 late", "became late", "--retire JOB")
		p.wantText(jobRow("report")+`.querySelector(".due").textContent`, "late in 3 d")
		p.wantText(jobRow("report")+`.querySelector(".max-age").textContent`, "scheduled")
		p.wantText(jobRow("report")+`.querySelector(".failed-key").textContent`, "")
		p.wantText(jobRow("import")+`.querySelector(".outcome").textContent`, "late")
		p.wantText(jobRow("import")+`.querySelector(".warnings").textContent`, "")
		p.wantText(failedRow+`.querySelector(".failed-key").innerText`, failedKey)
		p.want(`((key) => key.offsetHeight > 0 && key.scrollWidth <= key.clientWidth)(`+failedRow+`.querySelector(".failed-key"))`, "true")
		p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
		p.want(contrast, `""`)
	}
}
