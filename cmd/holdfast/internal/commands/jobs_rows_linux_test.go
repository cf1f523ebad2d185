package commands

import (
	"strings"
	"testing"
	"time"

	"holdfast"
)

func TestJobRowNamesTheRunThatNeedsAttention(t *testing.T) {
	now := time.Now()
	run := func(key string, outcome holdfast.JobOutcome, machine string) *holdfast.JobRun {
		return &holdfast.JobRun{Key: key, Outcome: outcome, Machine: machine, From: now, Until: now}
	}
	const yesterday, today = "report/2026-03-01T02:00Z", "report/2026-03-02T02:00Z"
	success, rerun := run("import/2", holdfast.JobSucceeded, "web-2"), run(yesterday, holdfast.JobSucceeded, "web-3")
	retirement := run("report/retired", holdfast.JobSucceeded, "laptop")
	retirement.Note = "retired by alice"
	for name, test := range map[string]struct {
		job            holdfast.Job
		want, unwanted []string
	}{
		"an older run hangs": {
			holdfast.Job{
				Health: holdfast.HealthLate, Late: true, Due: now, Prefix: "import/", MaxAge: time.Hour,
				Last: *success, LastSuccess: success, OldestRunning: run("import/1", holdfast.JobRunning, "web-1"),
			},
			[]string{"late (running)", "web-1", "import/1"}, []string{"web-2", "import/2"},
		},
		"only the earlier of two failed runs was repeated": {
			holdfast.Job{
				Health: holdfast.HealthLate, Late: true, Due: now, Last: *rerun, LastSuccess: rerun,
				LastFailure: run(yesterday, holdfast.JobFailed, "web-1"), FailedRun: run(today, holdfast.JobFailed, "web-2"),
			},
			[]string{"late (failed)", "web-2", today}, []string{"web-1", "web-3", yesterday},
		},
		"a later run made up for the failure": {
			holdfast.Job{
				Health: holdfast.HealthLate, Late: true, Due: now, Last: *rerun, LastSuccess: rerun,
				FailedRun: run("report/2026-02-28T02:00Z", holdfast.JobFailed, "web-1"),
			},
			[]string{"late (succeeded)", "web-3"}, []string{"web-1"},
		},
		"the job is retired": {
			holdfast.Job{Health: holdfast.HealthOK, Last: *retirement, LastSuccess: retirement},
			[]string{" retired "}, []string{"succeeded", "laptop", now.Format("15:04:05")},
		},
	} {
		row := onTerminalOfWidth(t, 250, func() error { return new(Jobs).print([]holdfast.Job{test.job}) })[1]
		for _, text := range test.want {
			if !strings.Contains(row, text) {
				t.Errorf("%s: got %q, want it to contain %q", name, row, text)
			}
		}
		for _, text := range test.unwanted {
			if strings.Contains(row, text) {
				t.Errorf("%s: got %q, want it without %q", name, row, text)
			}
		}
	}
}

func TestHungRunGetsNoHintAboutPlainLocks(t *testing.T) {
	for _, hung := range []*holdfast.JobRun{nil, {Key: "import/1", Outcome: holdfast.JobRunning}} {
		job := holdfast.Job{Health: holdfast.HealthLate, Last: holdfast.JobRun{Key: "import/2", Outcome: holdfast.JobSucceeded}, OldestRunning: hung}
		got := stderrOf(t, func() error { explainUncountedRuns([]holdfast.Job{job}); return nil })
		if want := hung == nil; strings.Contains(got, "--done") != want {
			t.Errorf("with the running run %v: got %q, want a hint: %t", hung, got, want)
		}
	}
}
