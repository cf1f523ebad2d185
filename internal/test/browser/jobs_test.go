package browser

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/test/needs"
)

// jobNames is the expression for the names in the Jobs view, from top to bottom.
const jobNames = `[...document.querySelectorAll("#job-rows th .key")].map((name) => name.textContent).join(" ")`

// jobRow returns the expression for the row of a job.
func jobRow(name string) string {
	return fmt.Sprintf(`[...document.querySelectorAll("#job-rows tr")].find((row) => row.querySelector(".key").textContent === %s)`, quote(name))
}

// wantJob waits until the Jobs view shows a job with this outcome and machine.
func (p *tab) wantJob(name, outcome, machine string) {
	p.t.Helper()
	p.wantText(jobRow(name)+`?.querySelector(".result").textContent.replace(/ +/g, " ").trim()`, outcome)
	p.wantText(jobRow(name)+`.querySelector(".machine").textContent`, machine)
}

// runUID returns a uid like the one that a client generates for a run on machine.
func runUID(machine string) string { return machine + "/812/once-VQ2HFLL3PXB63SFH" }

// finishRun records a run that ends with note, as a failed or skipped run does.
func (s *testServer) finishRun(machine, key, note string) {
	s.t.Helper()
	s.lock(runUID(machine), note, key)()
}

// succeedRun records a successful run.
func (s *testServer) succeedRun(machine, key string) {
	s.t.Helper()
	unlock := s.lock(runUID(machine), "", key)
	pause(time.Duration(len(key)%7+1) * 200 * time.Millisecond)
	s.lockFor(20*time.Hour, runUID(machine), "", key+"/done")
	unlock()
}

// jobScene creates 20 jobs: two that failed, one that lost its lock, three that are running, and 14
// that succeeded.
func jobScene(s *testServer) {
	s.t.Helper()
	for i, name := range strings.Fields(`backup/orders backup/users billing cache/warm certificates/renew cleanup/sessions digest/daily
		export/warehouse feeds/import metrics/rollup payouts report search/reindex sitemap webhooks/retry`) {
		s.succeedRun(fmt.Sprint("batch-", i%3+1), name+"/2026-03-01")
	}
	s.finishRun("batch-2", "report/2026-03-01", "skipped (already done)")
	s.finishRun("web-2", "billing/2026-03-02", "failed with status 3: nightly invoices")
	s.finishRun("worker-7", "sync/crm/2026-03-02", "failed with error ConnectionError")
	s.lock(runUID("batch-3"), "", "vacuum/2026-03-02")
	if _, err := s.store.Force(s.t.Context(), holdfast.ForceRequest{Key: "vacuum/2026-03-02", Reason: "batch-3 was shut down"}); err != nil {
		s.t.Fatal(err)
	}
	for i, name := range []string{"archive/logs", "newsletter", "transcode"} {
		s.lock(runUID(fmt.Sprint("worker-", i+1)), "", name+"/2026-03-02")
	}
}

// isOnFirstScreen returns an expression that reports whether an element is visible without scrolling.
func isOnFirstScreen(element string) string {
	return `((box) => box.height > 0 && box.top >= 0 && box.bottom <= innerHeight && box.right <= innerWidth)(` + element + `.getBoundingClientRect())`
}

func TestFailedJobAndItsMachineAreOnTheFirstScreen(t *testing.T) {
	t.Parallel()
	s := serve(t, withCluster)
	scene(s)
	jobScene(s)
	for _, l := range []screen{laptop, {width: 390, height: 844, dark: true}} {
		p := s.browse(l).waitLive()
		p.wantShown("failures", "3 failed jobs", "billing", "failed with status 3 on web-2", "failed with ConnectionError on worker-7", "lost its lock on batch-3")
		p.wantShown("nav-jobs", "3 failed")
		p.wantShown("nodes", "n3")
		p.want(isOnFirstScreen(`document.getElementById("failures")`), "true")
		p.want(contrast, `""`)

		p.js(`document.getElementById("nav-jobs").click()`)
		p.wantShown("jobs-summary", "20 jobs, 3 failed or lost")
		p.want(jobNames+`.startsWith("billing sync/crm vacuum archive/logs newsletter transcode backup/orders ")`, "true")
		p.wantJob("billing", "failed with status 3", "web-2")
		p.wantJob("vacuum", "lost lock expired or was force-released", "batch-3")
		p.wantJob("newsletter", "running", "worker-2")
		p.wantJob("report", "succeeded", "batch-3") // the later skip on batch-2 does not replace it
		p.want(`/ ago$/.test(`+jobRow("billing")+`.querySelector(".success").textContent)`, "true")
		p.want(`/^[\d.]+ s$/.test(`+jobRow("billing")+`.querySelector(".took").textContent)`, "true")
		p.wantText(jobRow("sync/crm")+`.querySelector(".success").textContent`, "none recorded")
		p.want(isOnFirstScreen(jobRow("billing")), "true")
		p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
		p.want(contrast, `""`)
	}
}

// expectLateJob makes the server expect a daily job that was due two hours ago. It must be called
// before the first run.
func (s *testServer) expectLateJob(prefix string) {
	s.store.ExpectJobs(jobs.Expected{{Prefix: prefix, MaxAge: 26 * time.Hour, Since: time.Now().Add(-28 * time.Hour)}})
}

func TestLateJobsAndOlderRunsAreShown(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.expectLateJob("audit-")
	s.finishRun("web-1", "billing/1", "failed with status 3")
	s.finishRun("web-1", "import/1", "failed with status 3")
	s.lock(runUID("web-2"), "", "import/2")
	s.succeedRun("web-3", "import/3")
	p := s.browse(screen{width: 390, height: 844}).waitLive()
	p.wantShown("failures", "2 failed or late jobs", "late: no success recorded, due 2 h")
	p.wantText(`[...document.querySelectorAll("#failure-list .key")].map((name) => name.textContent).join()`, "billing,audit")
	p.want(isOnFirstScreen(`document.getElementById("failures")`), "true")

	p.js(`document.getElementById("nav-jobs").click()`)
	p.wantShown("jobs", "3 jobs, 1 failed or lost, 1 late", "no success in", "runs count only with --done or once", "import/2 still running", "1 key failed in the last 24 h")
	p.wantText(jobRow("audit")+`.querySelector(".outcome").textContent`, "late")
	p.wantText(jobRow("audit")+`.querySelector("a").hash`, "#view=history&prefix=audit-")
	p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
	p.want(contrast, `""`)
}

func TestAnotherKeysSuccessDoesNotHideAProblem(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.store.ExpectJobs(jobs.Expected{
		{Prefix: "backup/", MaxAge: 26 * time.Hour},
		{Prefix: "import/", MaxAge: time.Millisecond, Since: time.Now().Add(time.Hour)}, // not due yet
	})
	s.lock(runUID("web-4"), "", "import/1")
	s.finishRun("web-1", "backup/db", "failed with status 3")
	s.succeedRun("web-2", "backup/files")
	s.finishRun("web-3", "audit/1", "failed with status 127")
	s.lock("laptop", jobs.DismissalNote("by root"), "audit/1")()
	p := s.browse(laptop).waitLive()
	p.wantShown("nav-jobs", "2 unhealthy")
	p.wantShown("failures", "failed with status 3 on web-1", "hung: still running on web-4")

	p.js(`document.getElementById("nav-jobs").click()`)
	p.wantText(jobNames, "backup import audit")
	p.wantShown("jobs", "3 jobs, 2 unhealthy", "backup/db has not succeeded", "--dismiss KEY")
	p.wantJob("audit", "dismissed had failed with status 127", "web-3")
	p.wantText(jobRow("audit")+`.querySelector(".max-age").textContent`, "not set")
	p.wantText(jobRow("backup")+`.querySelector(".max-age").textContent`, "1 d 2 h")
	p.want(contrast, `""`)
	p.js(jobRow("audit") + `.querySelector("a").click()`)
	p.wantShown("past", "dismissed\nNote: by root", "failed with status 127")
}

func TestJobsViewFollowsChangesAndFilters(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.succeedRun("web-1", "report/1")
	s.finishRun("web-2", "billing/1", "failed with status 3")
	p := s.browse(screen{width: 1280, height: 800, hash: "#view=jobs"}).waitLive()
	p.wantText(jobNames, "billing report")

	p.slash()
	p.press("rep")
	p.wantText(jobNames, "report")
	p.wantText(`location.hash`, "#view=jobs&prefix=rep")
	p.wantShown("nav-jobs", "1 failed") // the filter does not hide the failure
	p.js(`document.getElementById("nav-jobs").click()`)
	p.wantText(jobNames, "billing report")

	// The order changes only after the pointer has left the table.
	p.pointAt(jobRow("billing"))
	s.succeedRun("web-3", "billing/1")
	s.lock(runUID("web-1"), "", "report/2")
	p.wantJob("report", "running", "web-1")
	p.wantJob("billing", "succeeded", "web-3")
	p.wantText(jobNames, "billing report")
	p.pointAt(`document.querySelector(".brand")`)
	p.wantText(jobNames, "report billing")
	p.wantText(`document.getElementById("nav-failed").textContent`, "")
	p.want(`document.getElementById("failures").hidden`, "true")
}

func TestHistoryAndEventsShowTheOutcomeOfRuns(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.finishRun("web-1", "billing/1", "failed with error ValueError: nightly")
	p := s.browse(desktop).waitLive()
	types := `[...document.querySelectorAll("#latest .type")].map((type) => type.textContent).filter((type) => type !== "granted").join()`
	p.wantText(types, "failed") // from the history
	s.succeedRun("web-2", "billing/1")
	s.finishRun("web-3", "billing/1", "skipped (already done): nightly")
	s.finishRun("web-4", "billing/2", "failed with status 3")
	p.wantText(types, "failed,skipped,released,failed") // from events

	p.js(`document.getElementById("nav-jobs").click()`)
	p.wantJob("billing", "failed with status 3", "web-4")
	p.js(jobRow("billing") + `.querySelector("a").click()`)
	p.wantShown("past", "failed with ValueError\nNote: nightly", "succeeded", "skipped\nNote: nightly", "failed with status 3")
	p.want(`[...document.querySelectorAll("#past-rows tr")].map((row) => row.offsetHeight < 36).join()`, `"true,true,true,true,true"`) // one line each
	p.want(contrast, `""`)
}

// The tab fails the test if a script runs or the page contacts another host.
func TestHTMLInJobsIsShownAsText(t *testing.T) {
	t.Parallel()
	s := serve(t)
	const failure = `<img/src=x/onerror=ran("type")>`
	texts := nasty[:10]
	for i, text := range slices.Backward(texts) { // the first screen shows the newest failures
		s.finishRun(text, fmt.Sprintf("%d%s/1", i, text), "failed with error "+failure+": "+text)
	}
	const addedElements = `document.querySelectorAll("script").length + "/" + document.querySelectorAll("img, iframe, style, svg[onload], b").length`
	p := s.browse(screen{width: 390, height: 844}).waitLive()
	p.wantShown("failures", "10 failed jobs", "0"+texts[0], "failed with "+failure+" on "+texts[0], "and 6 more")
	p.js(`document.getElementById("nav-jobs").click()`)
	for i, text := range texts {
		p.wantJob(fmt.Sprint(i)+text, "failed with "+failure, text)
	}
	p.want(`document.documentElement.scrollWidth <= innerWidth`, "true")
	p.js(jobRow("1"+texts[1]) + `.querySelector("a").click()`)
	p.wantShown("past", "failed with "+failure, "Note: "+texts[1])
	p.wantText(addedElements, "1/0")
}

func TestJobsViewSaysWhatIsUnknown(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	for _, test := range []struct {
		status int
		body   string
		want   []string
	}{
		{http.StatusOK, `{"since":"2026-03-01T00:00:00Z","now":"2026-03-02T09:00:00Z","partial":true,"all_keys":false,"total":700,"failing":0,"jobs":[
			{"name":"report","health":"ok","last":{"key":"report/1","outcome":"a new outcome","uid":"u","machine":"u","version":2,"until":"2026-03-02T07:00:00Z"}}]}`,
			[]string{"a new outcome", "2 h ago", "unknown", "none recorded", "Enter a prefix", "may be missing", "Redis backend", "permission to list"}},
		{http.StatusNotFound, `{"error":"not_found","message":"path: there is nothing here"}`, []string{"This server cannot list jobs"}},
		{http.StatusForbidden, `{"error":"forbidden","message":"no permission"}`, []string{"Cannot list jobs: no permission."}},
	} {
		s := serve(t, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/jobs" {
					refuse(w, test.status, test.body)
					return
				}
				next.ServeHTTP(w, r)
			})
		})
		s.browse(screen{width: 1280, height: 800, hash: "#view=jobs"}).waitLive().wantShown("jobs", test.want...)
	}
}

func TestCommaStaysWithALongMachineName(t *testing.T) {
	t.Parallel()
	s := serve(t)
	s.finishRun("analytics-warehouse-nightly-export-eu-central-29540280-x7k2p", "export/1", "failed with status 3")
	p := s.browse(screen{width: 390, height: 844}).waitLive()
	p.wantShown("failures", "x7k2p")
	p.want(`(() => {
		const machine = document.querySelector("#failure-list .machine");
		const comma = new Range();
		comma.setStart(machine.nextSibling, 0);
		comma.setEnd(machine.nextSibling, 1);
		return comma.getBoundingClientRect().left > machine.getBoundingClientRect().left;
	})()`, "true")
}
