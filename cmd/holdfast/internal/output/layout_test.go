package output

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rivo/uniseg"
)

func sampleTable(width int) *Table {
	table := &Table{Human: true, width: width, columns: []Column{
		{Heading: "KEY", Kind: Name},
		{Heading: "STATE"},
		{Heading: "UID", Kind: UID},
		{Heading: "VERSION", Drop: 1},
		{Heading: "MODE", Optional: true, Default: "exclusive"},
		{Heading: "NOTE", Kind: Text, Drop: 2},
	}}
	table.Row("report/2026-03-01", "overdue", "billing-7d9f8c6b5-x2k4q/4711/MMENJTNMRF5WBYLTDO4R6LEJSR", "1795398381566575", "exclusive", "monthly invoices for all regions")
	table.Row("請求書/三月/東京", "waits", "web-1/7/0123456789abcdef0123", "-", "exclusive", "すべての地域の請求書を作成しています")
	return table
}

func TestTableGivesUpTheLeastUsefulPartsFirst(t *testing.T) {
	for width, want := range map[int]string{
		0:   "report/2026-03-01  overdue  billing-7d9f8c6b5-x2k4q/4711/MMENJTNMRF5WBYLTDO4R6LEJSR  1795398381566575  monthly invoices for all regions",
		120: "report/2026-03-01  overdue  billing-7d9f8c6b5-x2k4q/4711/…  1795398381566575  monthly invoices for all regions",
		100: "report/2026-03-01  overdue  billing-7d9f8c6b5-x2k4q/4711/…  1795398381566575  monthly invoices for …",
		80:  "report/2026-03-01  overdue  billing-7d9f8c6b5-x2k4q/4711/…  monthly invoices fo…",
		55:  "report/2026-03-01  overdue  billing-7d9f8c6b5-x2k4q/…",
		40:  "report…6-03-01  overdue  billin…-x2k4q/…",
	} {
		l := sampleTable(width).layout()
		if got := l.lines(2)[1]; got != want || l.isShortened() != (width > 0) {
			t.Errorf("width %d: shortened is %v\ngot  %s\nwant %s", width, l.isShortened(), got, want)
		}
	}
}

func TestWideCharactersFitAndAlignAtEveryWidth(t *testing.T) {
	for width := 27; width < 150; width++ {
		lines := sampleTable(width).layout().lines(2)
		for i, state := range []string{"STATE", "overdue", "waits"} {
			before, _, _ := strings.Cut(lines[i], state)
			if uniseg.StringWidth(lines[i]) > width || uniseg.StringWidth(before) != strings.Index(lines[0], "STATE") {
				t.Fatalf("want aligned lines of at most %d columns, got:\n%s", width, strings.Join(lines, "\n"))
			}
		}
	}
}

func TestWideTableKeepsEveryCell(t *testing.T) {
	table := sampleTable(40)
	table.wide = true
	if got, want := table.layout().lines(2)[1], strings.Join(table.rows[0], "  "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestShortenedUIDsStillNameTheMachine(t *testing.T) {
	for uid, want := range map[string]string{
		"web-1/7/once-0123456789abcdef0123":                          "web-1/7/…",
		"web-1/MMENJTNMRF5WBYLTDO4R6LEJSR":                           "web-1/…",
		"redis-client/10.0.3.7:51234/mmenjtnmrf5wb1":                 "…10.0.3.7:51234/…",
		"ip-10-0-3-17.eu-west-1.compute.internal/7/0123456789abcdef": "ip-10-0-3-17…/…",
		"team/billing-7d9f8c6b5-x2k4q":                               "team/bill…c6b5-x2k4q",
		"0123456789abcdef0123":                                       "0123456789abcdef0123",
	} {
		if got := UID.shorten(uid, 20); got != want {
			t.Errorf("%s: got %s, want %s", uid, got, want)
		}
	}
}

func TestTimesLoseOnlyObviousDates(t *testing.T) {
	for other, want := range map[string][]string{
		"now":                 {"~02:10:00", "now"},
		"2025-12-31 23:00:00": {"~03-01 02:10:00", "12-31 23:00:00"},
		"2025-03-01 23:00:00": {"~03-01 02:10:00", "2025-03-01 23:00:00"},
	} {
		l := newLayout([]Column{{Kind: Time}}, [][]string{{"~2026-03-01 02:10:00"}, {other}})
		l.shortenTimes(time.Date(2026, 3, 1, 9, 0, 0, 0, time.Local))
		if got := l.columns[0].cells; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestFieldsWrapTextButNotValuesToCopy(t *testing.T) {
	f := Fields{Indent: 6, Width: 22}
	f.Add("note", "monthly invoices for all regions")
	f.AddWhole("key", "invoices for March")
	if want := "note  monthly invoices\n      for all regions\nkey\n  invoices for March\n"; f.String() != want {
		t.Errorf("got %q, want %q", f.String(), want)
	}
}

func TestWrappingKeepsACommandOnOneLine(t *testing.T) {
	for _, want := range []string{
		"> no history; see\n holdfast history --prefix \"monthly \\\"EU\\\" invoices/\",\n or holdfast jobs",
		"> rerun it or use\n \"holdfast jobs --dismiss KEY\"\n later",
		"> two  spaces stay",
		"> ",
	} {
		if got := wrap("> ", strings.ReplaceAll(want[2:], "\n", ""), 1, 28); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
