package commands

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/internal/platform/stats"
)

// historyRow is a line of the history. For a wait or a deadlock, the fields of the hold have what is known of it.
type historyRow struct {
	state string
	holdfast.PastHold
}

// historyRows returns a line for each entry, the latest first. If the request names a time, the
// holds come before the waits, both in the order of their beginning.
func historyRows(h holdfast.History, at holdfast.HistoryRequest) []historyRow {
	var held, others []historyRow
	for _, p := range h.Holds {
		if at.Until.IsZero() || !p.From.After(at.Until) {
			held = append(held, historyRow{"held", p})
			continue
		}
		p.From, p.Until, p.End = p.From.Add(-p.Waited), p.From, "granted"
		p.Reason, p.By, p.Exp, p.Outcome = "", "", 0, ""
		others = append(others, historyRow{"waited", p})
	}
	for _, p := range h.Abandoned {
		others = append(others, historyRow{"waited", holdfast.PastHold{
			Key: p.Key, UID: p.UID, From: p.From, Until: p.Until, End: "gave up", Waited: p.Until.Sub(p.From), Note: p.Note,
		}})
	}
	for _, p := range h.Deadlocks {
		if len(p.Cycle) > 0 {
			others = append(others, historyRow{"deadlock", holdfast.PastHold{
				Key: p.Cycle[0].Key, UID: p.Cycle[0].UID, From: p.Time, Until: p.Time, End: "refused", Note: cycleText(p.Cycle),
			}})
		}
	}
	byTime := func(a, b historyRow) int { return cmp.Compare(a.From.UnixMilli(), b.From.UnixMilli()) }
	if at.Until.IsZero() {
		rows := append(held, others...)
		slices.SortStableFunc(rows, func(a, b historyRow) int { return byTime(b, a) })
		return rows
	}
	slices.SortStableFunc(held, byTime)
	slices.SortStableFunc(others, byTime)
	return append(held, others...)
}

func cycleText(cycle []holdfast.Link) string {
	var said []string
	for i, link := range cycle {
		said = append(said, fmt.Sprintf("%s waited for %s of %s", link.UID, link.Key, cycle[(i+1)%len(cycle)].UID))
	}
	return strings.Join(said, ", ")
}

// printHistory prints the lines as a table. On a terminal, it omits empty columns of details, and
// the key if it is the same in all lines.
func printHistory(rows []historyRow, sameKey bool) error {
	// The heading for a terminal; the details begin with OUTCOME.
	heading := []string{"KEY", "STATE", "UID", "VERSION", "FROM", "UNTIL", "WAITED", "END", "OUTCOME", "EXP", "BY", "REASON", "NOTE"}
	details := slices.Index(heading, "OUTCOME")
	human := output.StdoutIsTerminal()
	format := &output.Table{Human: human}
	var lines [][]string
	for _, r := range rows {
		version, waited, exp, times := format.None(), format.None(), "", ""
		if r.Version > 0 {
			version = strconv.FormatUint(r.Version, 10)
		}
		if r.Waited > 0 {
			waited = format.Duration(r.Waited)
		}
		if r.End == holdfast.EndExpired && r.Exp > 0 { // it explains no other end
			exp = format.Duration(r.Exp)
		}
		from := historyTime(format, r.From, time.Time{})
		if r.TwoClocks && human {
			from = "~" + from
		} else if r.TwoClocks {
			times = "inexact"
		}
		if human && r.state == "held" && stats.RecordsJob(r.Key) {
			r.state = "done"
		}
		if r.Outcome == holdfast.JobSkipped { // "held" would suggest that the job ran again.
			r.state = "skipped"
		}
		cells := []string{r.Key, r.state, r.UID, version, from, historyTime(format, r.Until, r.From), waited, string(r.End)}
		if human {
			cells = append(cells, string(r.Outcome), exp, r.By, r.Reason, r.Note)
		} else {
			cells = append(cells, r.By, r.Reason, r.Note, exp, times) // new columns come last
		}
		lines = append(lines, cells)
	}
	for column := len(heading) - 1; human && column >= 0; column-- {
		isEmpty := !slices.ContainsFunc(lines, func(cells []string) bool { return cells[column] != "" })
		if column == 0 && sameKey || column >= details && isEmpty {
			heading = slices.Delete(heading, column, column+1)
			for i := range lines {
				lines[i] = slices.Delete(lines[i], column, column+1)
			}
		}
	}
	t := output.NewTable(heading...)
	for _, cells := range lines {
		t.Row(cells...)
	}
	err := t.Flush()
	if human && slices.ContainsFunc(rows, func(r historyRow) bool { return r.TwoClocks }) {
		say("~ marks times that may be inexact: a server was restarted, another one took over, or a clock was set")
	}
	return err
}

// historyTime returns the cell for a time. On a terminal, it omits the date if the previous cell has the same.
func historyTime(t *output.Table, at, before time.Time) string {
	local := at.Local()
	switch {
	case at.IsZero() && t.Human:
		return "now"
	case at.IsZero():
		return ""
	case !t.Human:
		return local.Format("2006-01-02T15:04:05.000Z07:00")
	case local.Format(time.DateOnly) == before.Local().Format(time.DateOnly):
		return local.Format(time.TimeOnly)
	}
	return local.Format(time.DateTime)
}
