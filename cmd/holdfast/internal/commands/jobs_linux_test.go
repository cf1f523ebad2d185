package commands

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"holdfast"
)

func TestFailureAndMaximumAgeFitTheTerminal(t *testing.T) {
	past := time.Now().Add(-48 * time.Hour)
	failure := holdfast.JobRun{
		Key: "backup/warehouse/orders/2026-03-02", Outcome: holdfast.JobFailed, Failure: "psycopg.errors.SerializationFailure",
		Machine: "warehouse-backup-29540280-x7k2p", From: past, Duration: time.Hour,
	}
	success := holdfast.JobRun{Outcome: holdfast.JobSucceeded, Until: past}
	job := holdfast.Job{
		Name: "backup/warehouse", Health: holdfast.HealthFailedKey, MaxAge: 8 * 24 * time.Hour,
		Last: success, LastSuccess: &success, FailedKeys: 1, FailedRun: &failure,
	}
	for _, width := range []int{80, 120} {
		row := onTerminalOfWidth(t, width, func() error { return new(Jobs).print([]holdfast.Job{job}) })[1]
		for _, want := range []string{job.Name, " failed ", "x7k2p", " 8d"} {
			if !strings.Contains(row, want) || utf8.RuneCountInString(row) > width {
				t.Errorf("got %q, want at most %d columns that include %q", row, width, want)
			}
		}
	}
}

func TestRunAfterAFailureIsShownAsAWarning(t *testing.T) {
	failure := holdfast.JobRun{Key: "billing/1", Outcome: holdfast.JobFailed, Failure: "status 3", Machine: "web1", From: time.Now().Add(-time.Hour)}
	next := holdfast.JobRun{Key: "billing/2", Outcome: holdfast.JobRunning, Machine: "web2", From: time.Now()}
	job := holdfast.Job{Name: "billing", Health: holdfast.HealthFailed, Last: next, LastFailure: &failure, FailedKeys: 1}
	var row string
	said := stderrOf(t, func() error {
		row = onTerminalOfWidth(t, 80, func() error { return new(Jobs).print([]holdfast.Job{job}) })[1]
		return nil
	})
	for _, want := range []string{"failed (status 3)", "web1", failure.From.Format("15:04:05")} {
		if !strings.Contains(row, want) {
			t.Errorf("got %q, want it to contain %q", row, want)
		}
	}
	if want := "holdfast: billing: billing/2 running on web2 since " + localTime(next.From) + "\n"; !strings.Contains(said, want) {
		t.Errorf("got the warnings %q, want %q", said, want)
	}
}

func TestOutcomeAndTimeAreTheLastToBeShortened(t *testing.T) {
	started := time.Now().Add(-48 * time.Hour)
	var all []holdfast.Job
	for _, machine := range []string{"warehouse-nightly-export-29540280-x7k2p", "ip-10-0-3-7.eu-central-1.compute.internal"} {
		run := holdfast.JobRun{
			Key: "analytics/warehouse/nightly-export/2026-03-02", Outcome: holdfast.JobFailed, Failure: "status 124",
			Machine: machine, From: started, Duration: 8 * time.Minute,
		}
		all = append(all, holdfast.Job{Name: "analytics/warehouse/nightly-export", Health: holdfast.HealthFailed, Last: run, LastFailure: &run})
	}
	for width, wanted := range map[int][]string{
		40:  {"failed ("},
		50:  {"failed (status 124)"},
		80:  {"failed (status 124)", "x7k2p", "ip-10-0-3-7"},
		120: {"failed (status 124)", "x7k2p", "ip-10-0-3-7", "8m0s", all[0].Name},
	} {
		lines := onTerminalOfWidth(t, width, func() error { return new(Jobs).print(all) })
		screen := strings.Join(lines, "\n")
		for _, want := range append(wanted, started.Format("01-02 15:04:05")) {
			if !strings.Contains(screen, want) || utf8.RuneCountInString(lines[1]) > width {
				t.Errorf("got:\n%s\nwant at most %d columns that include %q", screen, width, want)
			}
		}
	}
}

func TestOnlyScheduledJobsAddAColumnForTheDueTime(t *testing.T) {
	success := holdfast.JobRun{Key: "report/1", Outcome: holdfast.JobSucceeded, Machine: "web-1", From: time.Now(), Until: time.Now()}
	due := time.Now().Add(72 * time.Hour).Truncate(time.Second)
	for prefix, want := range map[string]bool{"": true, "report/": false} {
		job := holdfast.Job{Name: "report", Health: holdfast.HealthOK, Prefix: prefix, MaxAge: 72 * time.Hour, Due: due, Last: success, LastSuccess: &success}
		screen := strings.Join(onTerminalOfWidth(t, 80, func() error { return new(Jobs).print([]holdfast.Job{job}) }), "\n")
		if strings.Contains(screen, "NEXT DUE") != want || strings.Contains(screen, due.Format("01-02 15:04:05")) != want || strings.Contains(screen, " 3d") == want {
			t.Errorf("got:\n%s\nwant the due time instead of the maximum age: %v", screen, want)
		}
	}
}
