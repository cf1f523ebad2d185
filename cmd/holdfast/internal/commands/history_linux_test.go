package commands

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"holdfast"
	"holdfast/cmd/holdfast/internal/output"
)

// The table shows the TTL of expired holds and marks inexact times, but still fits into 100
// columns.
func TestHistoryOnATerminal(t *testing.T) {
	begin := time.Date(2026, 12, 21, 2, 10, 0, 0, time.Local)
	const version = 1795398381566575
	history := holdfast.History{Holds: []holdfast.PastHold{
		{UID: "ci-runner-17", Version: version + 1, From: begin.Add(time.Hour), Until: begin.Add(2 * time.Hour), End: holdfast.EndUnlocked, Exp: time.Minute},
		{UID: "ci-runner-18", Version: version, From: begin, Until: begin.Add(25 * time.Minute), End: holdfast.EndExpired, Waited: 25 * time.Minute, Exp: 90 * time.Second, TwoClocks: true},
	}}
	rows := historyRows(history, holdfast.HistoryRequest{})
	var got []string
	said := stderrOf(t, func() error {
		got = onTerminal(t, 3, func() error { return printHistory(historyTable(output.TableFlags{}, rows, "deploy"), rows) })
		return nil
	})
	want := []string{
		"STATE UID VERSION FROM UNTIL WAITED END EXP",
		"held ci-runner-17 1795398381566576 2026-12-21 03:10:00 04:10:00 - unlocked",
		"held ci-runner-18 1795398381566575 ~2026-12-21 02:10:00 02:35:00 25m0s expired 1m30s",
	}
	for i, line := range got {
		if strings.Join(strings.Fields(line), " ") != want[i] || utf8.RuneCountInString(line) > 100 {
			t.Errorf("got %s\nwant %s", line, want[i])
		}
	}
	if !strings.Contains(said, "~ marks times that may be inexact") {
		t.Errorf("stderr does not explain the mark: %s", said)
	}
}

func TestNarrowHistoryStillShowsWhatWentWrong(t *testing.T) {
	from := time.Date(2020, 3, 1, 2, 10, 0, 0, time.Local)
	row := func(end holdfast.End, outcome holdfast.JobOutcome) historyRow {
		return historyRow{"held", holdfast.PastHold{Key: "report/2020-03-01", UID: podUID, From: from, Until: from.Add(time.Hour), End: end, Outcome: outcome}}
	}
	rows := []historyRow{row(holdfast.EndUnlocked, holdfast.JobFailed), row(holdfast.EndExpired, ""), row(holdfast.EndUnlocked, "")}
	wantScreen(t, func() error { return historyTable(output.TableFlags{}, rows, "").Flush() }, `
KEY                STATE    UID                    FROM                 UNTIL
report/2020-03-01  failed   billing-7…6b5-x2k4q/…  2020-03-01 02:10:00  03:10:00
report/2020-03-01  expired  billing-7…6b5-x2k4q/…  2020-03-01 02:10:00  03:10:00
report/2020-03-01  held     billing-7…6b5-x2k4q/…  2020-03-01 02:10:00  03:10:00`)
}
