package schedule

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

// spellings maps what people type in crontabs to the plainest equivalent.
var spellings = map[string]string{
	"0 2 * JAN,Jun mon-FRI":                "0 2 * 1,6 1,2,3,4,5",
	"0 2 * January Monday":                 "0 2 * 1 1",
	"0 2 * * 5-7":                          "0 2 * * 0,5,6,7",
	"0 2 * * sat-sun":                      "0 2 * * 6,7",
	"\t00\t02  * * *\r\n":                  "0 2 * * *",
	"5-55/25 8 * * *":                      "5,30,55 8 * * *",
	"*/90 */24 * * *":                      "*/60 */99 * * *",
	"@Daily utc":                           "0 0 * * * UTC",
	"CRON_TZ=Europe/Berlin 0 2 * * *":      "0 2 * * * Europe/Berlin",
	"CRON_TZ=\"Europe/Berlin\"\n@midnight": "0 0 * * * Europe/Berlin",
	"TZ=Asia/Kolkata @hourly":              "0 * * * * Asia/Kolkata",
}

func TestSpellingsOfOneSchedule(t *testing.T) {
	for text, plain := range spellings {
		got, want := *mustParse(t, text), *mustParse(t, plain)
		gotZone, wantZone := got.Zone.String(), want.Zone.String()
		got.Zone, want.Zone = nil, nil
		if !reflect.DeepEqual(got, want) || gotZone != wantZone {
			t.Errorf("%q: got %+v in %s, want %+v in %s", text, got, gotZone, want, wantZone)
		}
	}
}

// mistakes maps invalid schedules to a part of their error.
var mistakes = map[string]string{
	"":                                  "five cron fields",
	"0":                                 "quotes",
	"0 2 * * * UTC /opt/report.sh":      `"/opt/report.sh" follows the time zone`,
	"0 2 * * * /opt/report.sh --all":    `"/opt/report.sh" is not the name of a time zone`,
	"0 2 * * * # nightly":               `"#" starts a comment`,
	"0 2 * * * UTC #nightly":            `"#nightly" starts a comment`,
	"0 2 * * * +02:00":                  `"+02:00" is not the name of a time zone`,
	"0 2 * * * -0500":                   `"-0500" is not the name of a time zone`,
	"0 2 * * * 'UTC'":                   `"'UTC'" is not the name of a time zone`,
	"0 2 * * 1#1":                       `the day of the week "1#1"`,
	"0 2 * * * 2026":                    `"2026" is a sixth cron field; seconds and years`,
	"0 0 2 * * *":                       "seconds",
	"0 0 2 * * * UTC":                   "seconds",
	"0 */5 * * * *":                     `is the seconds, use "*/5 * * * *"`,
	"0 0 9 * * MON-FRI":                 `use "0 9 * * MON-FRI"`,
	"0 0 9 * * sat,sun Asia/Tokyo":      `use "0 9 * * sat,sun Asia/Tokyo"`,
	"TZ=Asia/Tokyo 0 0 9 * * ? *":       `use "0 9 * * * Asia/Tokyo"`,
	"*/10 * * * * * UTC":                `use "* * * * * UTC", which runs at most once a minute`,
	"0 18 ? * MON-FRI *":                "keep only the minute, hour", // the last field is the year
	"60 * * * *":                        `the minute "60" is invalid: use *, a number from 0 to 59`,
	"0 24 * * *":                        `the hour "24"`,
	"0 0 0 * *":                         `the day of the month "0"`,
	"0 0 L * *":                         `the day of the month "L"`,
	"0 0 * mon *":                       `the month "mon"`,
	"0 0 * * 8":                         `the day of the week "8"`,
	"1, * * * *":                        `the minute "1,"`,
	"-1 * * * *":                        `the minute "-1"`,
	"*/0 * * * *":                       "positive",
	"*/99999999999999999999 * * * *":    "positive",
	"5/10 * * * *":                      "as in 5-59/10",
	"0 22-2 * * *":                      "write 22-23,0-2",
	"0 0 30 2 *":                        "no date matches",
	"* 2 25-31 3 */7 Europe/Berlin":     "no date matches", // the hour that daylight saving time skips
	"@reboot":                           `"@reboot" has no scheduled times`,
	"@every 5m":                         `"@every" has no scheduled times`,
	"@daily Mars/Olympus":               `"Mars/Olympus" is not the name of a time zone`,
	"@daily Local":                      "time zone",
	"@daily localtime":                  "time zone",
	"CRON_TZ= @daily":                   "time zone",
	"CRON_TZ=UTC @daily Europe/Berlin":  "both before and after",
	strings.Repeat("1,", 500) + "1 * *": "at most 1000 bytes",
}

func TestErrorsNameTheMistake(t *testing.T) {
	for text, want := range mistakes {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got the error %v, want one that contains %q", text, err, want)
		}
	}
}

// FuzzParse checks that every accepted schedule assigns each moment to exactly one window.
func FuzzParse(f *testing.F) {
	for _, examples := range []map[string]string{spellings, mistakes} {
		for text := range examples {
			f.Add(text, uint32(1_806_195_600)) // the clocks change in Europe
		}
	}
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		// Past times could lie before a zone's first whole-minute offset, or under other rules.
		const from, span = 1_800_000_000, 10 * 365 * 24 * 3600
		now := time.Unix(from+(int64(seconds)-from+6*span)%span, 0)
		latest, next := s.Latest(now), s.Next(now)
		if latest.IsZero() {
			t.Skip("the schedule matches only under the zone's future rules")
		}
		if latest.After(now) || !next.After(now) || !s.Next(latest).Equal(next) {
			t.Fatalf("at %v: got the latest time %v, followed by %v, and the next time %v", now, latest, s.Next(latest), next)
		}
		w := s.Current(now)
		if !w.At.Equal(latest) && !w.At.Equal(next) || w.At.Sub(now) > maxEarly || !w.Closes.After(w.At) || !w.Closes.Before(w.Next) {
			t.Fatalf("at %v: got the window %+v, want that of %v or %v", now, w, latest, next)
		}
		if last := s.Current(w.Closes.Add(-time.Nanosecond)); !last.At.Equal(w.At) {
			t.Fatalf("the window of %v ends in that of %v", w.At, last.At)
		}
	})
}
