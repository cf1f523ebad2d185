package jobs

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
)

// expect returns jobs that have been expected since at(1), with a maximum age of 50 seconds.
func expect(prefixes ...string) (all Expected) {
	for _, prefix := range prefixes {
		all = append(all, Expectation{Prefix: prefix, MaxAge: 50 * time.Second, Since: at(1)})
	}
	return all
}

// health describes each job by its name, its outcome and its warnings.
func health(summary holdfast.Jobs) string {
	var rows []string
	for _, job := range summary.Jobs {
		row := job.Name + " " + string(job.Last.Outcome)
		if job.Late {
			row += " late"
		}
		if job.LateUnknown {
			row += " late?"
		}
		if job.Uncertain {
			row += " uncertain"
		}
		if job.StillRunning > 0 {
			row += fmt.Sprintf(" running=%d(%s)", job.StillRunning, job.OldestRunning.Key)
		}
		if job.FailedKeys > 0 {
			row += fmt.Sprintf(" keys=%d", job.FailedKeys)
		}
		rows = append(rows, row)
	}
	return strings.Join(rows, "; ")
}

func failedRun(key string, version uint64) holdfast.PastHold {
	return unlocked(key, web1, version, version, StatusNote(1, ""))
}

func expiredMark(key string, version uint64) holdfast.PastHold {
	return ended(key+DoneSuffix, web1, version, version, holdfast.EndExpired, "")
}

func TestHealthOfJobs(t *testing.T) {
	type holds = []holdfast.PastHold
	r := expect("r/")
	for name, test := range map[string]struct {
		holds   holds
		source  Source
		req     holdfast.JobsRequest
		visible under
		now     uint64 // 100 by default
		want    string
	}{
		"not due yet":    {source: Source{Expected: r}, now: 50, want: "r none"},
		"never ran":      {source: Source{Expected: r}, want: "r none late"},
		"on time":        {holds: holds{expiredMark("r/1", 51)}, source: Source{Expected: r}, want: "r succeeded"},
		"stopped":        {holds: holds{expiredMark("r/1", 50), held("a", web1, 60)}, source: Source{Expected: r}, want: "r succeeded late; a running"},
		"hangs":          {holds: holds{held("r/1", web1, 2)}, source: Source{Expected: r}, want: "r running late"},
		"a recent gap":   {holds: holds{expiredMark("r/1", 2)}, source: Source{Expected: r, Gaps: Gaps{Missed: at(60)}}, want: "r succeeded late? uncertain"},
		"an old gap":     {source: Source{Expected: r, Gaps: Gaps{Missed: at(40)}}, want: "r none late"},
		"too many locks": {source: Source{Expected: r, Truncated: []string{"r/"}}, want: "r none late?"},
		"no permission":  {source: Source{Expected: r}, visible: "s/", want: ""},
		"permission for some runs": {
			holds: holds{expiredMark("r/a1", 2), expiredMark("r/b1", 90)}, source: Source{Expected: r}, visible: "r/a", want: "r succeeded late?",
		},
		"a filter does not hide the success": {
			holds: holds{expiredMark("r/1", 2), expiredMark("r/2", 90)}, source: Source{Expected: r},
			req: holdfast.JobsRequest{Prefix: "r/1"}, want: "r succeeded",
		},
		"a filter does not hide lateness": {source: Source{Expected: expect("r", "s")}, req: holdfast.JobsRequest{Prefix: "r/"}, want: "r none late"},
		"the longest prefix wins": {
			holds:  holds{failedRun("cron/backup", 60), expiredMark("cron/report", 61), expiredMark("r-1", 62), expiredMark("r-2", 63)},
			source: Source{Expected: expect("cron/", "cron/backup", "r-")}, want: "cron/backup failed late keys=1; cron succeeded; r succeeded",
		},
		"a job of the same name is separate": {holds: holds{expiredMark("r", 90)}, source: Source{Expected: r}, want: "r none late; r succeeded"},
		"older runs hang": {
			holds: holds{held("r/0", web1, 1), expiredMark("r/0", 2), held("r/1", web1, 3), held("r/2", web1, 4), expiredMark("r/3", 5)},
			want:  "r succeeded running=2(r/1)",
		},
		"older keys failed": {
			holds: holds{failedRun("r/0", 1), failedRun("r/1", 20), failedRun("r/1", 21), failedRun("r/2", 22), expiredMark("r/2", 23), expiredMark("r/3", 24)},
			now:   24*3600 + 10, want: "r succeeded keys=1",
		},
		"newest first": {
			holds: holds{failedRun("a", 2), failedRun("z", 60)}, source: Source{Expected: r},
			req: holdfast.JobsRequest{NewestFirst: true, Limit: 2}, want: "z failed keys=1; r none late",
		},
	} {
		test.source.Scan, test.req.Limit = ScanOf(test.holds), cmp.Or(test.req.Limit, 10)
		if got := health(Summarize(test.source, test.req, test.visible, at(cmp.Or(test.now, 100)))); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestMergedJobIsLateOnlyIfNoServerKnowsASuccess(t *testing.T) {
	view := func(source Source, holds ...holdfast.PastHold) holdfast.Jobs {
		source.Scan = ScanOf(holds)
		return Summarize(source, holdfast.JobsRequest{Limit: 10}, everyKey, at(100))
	}
	late := view(Source{Expected: expect("r-")})
	for want, other := range map[string]holdfast.Jobs{
		"r none late, 1": view(Source{Expected: expect("r-"), Gaps: Gaps{Missed: at(90)}}),
		"r succeeded, 0": view(Source{}, expiredMark("r-1", 90)),
	} {
		for _, summaries := range [][]holdfast.Jobs{{late, other}, {other, late}} {
			merged := Merge(summaries, 10)
			if got := fmt.Sprintf("%s, %d", health(merged), merged.Late); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}
