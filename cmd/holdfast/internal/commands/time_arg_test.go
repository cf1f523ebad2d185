package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"
)

// The web page is tested with the same cases. A text that is not a time has "" there.
func TestTimeArg(t *testing.T) {
	file, err := os.ReadFile("../../../../internal/http/ui/testdata/times.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Zone  string
		Now   time.Time
		Times map[string]string
	}
	if err := json.Unmarshal(file, &cases); err != nil {
		t.Fatal(err)
	}
	for _, test := range cases {
		zone, err := time.LoadLocation(test.Zone)
		if err != nil {
			t.Skip(err)
		}
		for text, want := range test.Times {
			got := ""
			if m, err := parseTimeArg(text, test.Now.In(zone)); err == nil {
				const seconds = "2006-01-02T15:04:05"
				got = m.UTC().Format(seconds) + " to " + m.Add(max(0, m.span-time.Second)).UTC().Format(seconds)
			}
			if got != want {
				t.Errorf("%s: %q: got %q, want %q", test.Zone, text, got, want)
			}
		}
	}
}

// Unlike the web UI, the command line accepts exact instants, and rejects future times.
func TestTimeArgCommandLineForms(t *testing.T) {
	now := time.Date(2026, 12, 21, 9, 30, 15, 0, time.FixedZone("CET", 3600))
	for text, long := range map[string]time.Duration{"2026-12-01": 24 * time.Hour, "2026-12-01T02:10:00Z": 0, "2026-12-01T02:10:00.123+01:00": 0, "0s": 0} {
		if m, err := parseTimeArg(text, now); err != nil || m.span != long {
			t.Errorf("%s: got %v for %v, %v", text, m, m.span, err)
		}
	}
	for _, text := range []string{"2027-01-01", "2026-12-21 09:31", "2026-12-21T09:31:00+01:00", "yesterday", "1x", "01/02/2026"} {
		if m, err := parseTimeArg(text, now); err == nil {
			t.Errorf("%q is accepted as %v", text, m)
		}
	}
}

// In the night when the clocks are turned back, 02:30 occurs twice.
func TestTimeArgThatOccurredTwice(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	for text, want := range map[string]string{
		"2026-10-25 02:30":    "00:30:00 01:30:59 true",
		"02:30":               "00:30:00 01:30:59 true",
		"2026-10-25 03:30":    "02:30:00 02:30:59 false",
		"2026-10-25":          "22:00:00 22:59:59 false", // a day of 25 hours
		"2026-10-25 02:30:10": "00:30:10 01:30:10 true",
	} {
		for _, now := range []time.Time{time.Date(2026, 10, 25, 12, 0, 0, 0, zone), time.Date(2026, 10, 25, 0, 45, 0, 0, time.UTC).In(zone)} {
			if now.Hour() < 3 && text == "2026-10-25 03:30" {
				continue
			}
			m, err := parseTimeArg(text, now)
			got := fmt.Sprint(m.UTC().Format(time.TimeOnly), " ", m.last().UTC().Format(time.TimeOnly), " ", m.twice)
			if err != nil || got != want {
				t.Errorf("%s, asked at %v: got %s, %v, want %s", text, now, got, err, want)
			}
		}
	}
}

// At 09:30, a user asks for the history from 09:20 to 09:40, or from 23:00 to 01:00.
func TestEndTimeFollowsStartTime(t *testing.T) {
	now := time.Date(2026, 12, 21, 9, 30, 0, 0, time.UTC)
	for _, test := range [][3]string{
		{"09:20", "09:40", "2026-12-21 09:40"},
		{"23:00", "01:00", "2026-12-21 01:00"},
		{"2026-12-10 23:00", "2026-12-09", "2026-12-09 00:00"},
		{"yesterday 02:00", "03:00", "2026-12-20 03:00"},
		{"yesterday 23:00", "01:00", "2026-12-21 01:00"},
		{"2026-12-10T02:00:00Z", "03:00", "2026-12-10 03:00"},
		{"2026-12-10", "03:00", "2026-12-21 03:00"},
		{"3d", "03:00", "2026-12-21 03:00"},
	} {
		from, err := parseTimeArg(test[0], now)
		if err != nil {
			t.Fatal(err)
		}
		to, err := parseTimeArg(test[1], now)
		if err != nil {
			t.Fatal(err)
		}
		if got := to.after(from).Format("2006-01-02 15:04"); got != test[2] {
			t.Errorf("from %s to %s ends at %s, want %s", test[0], test[1], got, test[2])
		}
	}
}
