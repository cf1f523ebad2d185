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

// historyRow is one line of output. Rows for waits and deadlocks also use PastHold, and leave the
// fields that do not apply empty.
type historyRow struct {
	state string
	holdfast.PastHold
}

// historyRows returns a row for each entry of h. If req has no end time, all rows are sorted newest
// first. If req has an end time, the holds come before the other entries, and each of the two
// groups is sorted oldest first.
func historyRows(h holdfast.History, req holdfast.HistoryRequest) []historyRow {
	var held, others []historyRow
	for _, p := range h.Holds {
		if req.Until.IsZero() || !p.From.After(req.Until) {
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
	if req.Until.IsZero() {
		rows := append(held, others...)
		slices.SortStableFunc(rows, func(a, b historyRow) int { return byTime(b, a) })
		return rows
	}
	slices.SortStableFunc(held, byTime)
	slices.SortStableFunc(others, byTime)
	return append(held, others...)
}

func cycleText(cycle []holdfast.Link) string {
	var parts []string
	for i, link := range cycle {
		parts = append(parts, fmt.Sprintf("%s waited for %s of %s", link.UID, link.Key, cycle[(i+1)%len(cycle)].UID))
	}
	return strings.Join(parts, ", ")
}

// printHistory prints the rows as a table. On a terminal, it omits the optional columns that are
// empty. If sameKey is true, it also omits the key column on a terminal.
func printHistory(rows []historyRow, sameKey bool) error {
	// The heading is printed only on a terminal. The columns from OUTCOME on are optional.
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
		// The TTL is shown only for holds that expired.
		if r.End == holdfast.EndExpired && r.Exp > 0 {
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
		// A skipped run held the key only to find its job already done. The state "held" would
		// suggest that the job ran again.
		if r.Outcome == holdfast.JobSkipped {
			r.state = "skipped"
		}
		cells := []string{r.Key, r.state, r.UID, version, from, historyTime(format, r.Until, r.From), waited, string(r.End)}
		if human {
			cells = append(cells, string(r.Outcome), exp, r.By, r.Reason, r.Note)
		} else {
			cells = append(cells, r.By, r.Reason, r.Note, exp, times) // scripts rely on this order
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
		say("~ marks times that may be inexact: a server restarted, the leader changed, or a clock was adjusted")
	}
	return err
}

// historyTime formats a time for a table cell. On a terminal, it omits the date if the previous
// argument has the same date.
func historyTime(t *output.Table, at, previous time.Time) string {
	local := at.Local()
	switch {
	case at.IsZero() && t.Human:
		return "now"
	case at.IsZero():
		return ""
	case !t.Human:
		return local.Format("2006-01-02T15:04:05.000Z07:00")
	case local.Format(time.DateOnly) == previous.Local().Format(time.DateOnly):
		return local.Format(time.TimeOnly)
	}
	return local.Format(time.DateTime)
}
