package schedule

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/jobs"
)

func TestResolveDescribesTheLatestRun(t *testing.T) {
	friday := time.Date(2031, 3, 7, 1, 0, 0, 0, time.UTC)
	got, err := Resolve("report/", "0 2 * * 1-5 Europe/Berlin", 30*time.Minute, friday.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	if text := got.Time.Format(time.RFC3339); text != "2031-03-07T02:00:00+01:00" {
		t.Errorf("got the time %s, want 02:00 in Berlin", text)
	}
	const hour = 3_600_000
	want := Run{
		Time: got.Time, Zone: "Europe/Berlin", Key: "report/2031-03-07T01:00Z", Running: "report/running", SupersededBy: []string{"report/2031-03-10T01:00Z/done"},
		Age: hour, Left: 22 * hour, Next: 71*hour + 1, Done: 23 * hour, Note: "next success due by 2031-03-10T01:30:00Z",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	closed, err := Resolve("report", "0 2 * * 1-5 Europe/Berlin", time.Hour, friday.Add(MaxLate))
	if err != nil || closed.Left != 0 || closed.Key != want.Key {
		t.Errorf("after the window: got %+v and %v, want Friday's run with no time left", closed, err)
	}
}

func TestResolveNamesTheRemedy(t *testing.T) {
	for _, test := range []struct{ job, expression, want string }{
		{"/", "@daily UTC", "job: must be a name"},
		{"report-2031-03-07", "@daily UTC", "give only the job's name"},
		{"report\n", "@daily UTC", "job: with the time added"},
		{strings.Repeat("r", 490), "@daily UTC", "job: with the time added"},
		{"report", "0 2  * * *", `as in "0 2 * * * UTC"`},
		{"report", "0 */5 * * * *", "seconds and years are not supported"},
		{"report", "0 0 30 2 * UTC", "no date matches"},
		{"report", "* 2 25-31 3 */7 Europe/Berlin", "no date matches"},
		{"report", "@daily ../../etc/passwd", "is not the name of a time zone"},
		{"report", strings.Repeat("1,", 500) + "1 * * * * UTC", "at most 1000 bytes"},
	} {
		_, err := Resolve(test.job, test.expression, time.Hour, time.Now())
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.20q with %.40q: got %v, want an error with %q", test.job, test.expression, err, test.want)
		}
	}
	if _, err := Resolve(strings.Repeat("r", 489), "@daily UTC", time.Hour, time.Now()); err != nil {
		t.Errorf("the longest name: got %v, want no error", err)
	}
}

// FuzzResolve checks that a client can always act on an accepted schedule.
func FuzzResolve(f *testing.F) {
	for _, examples := range []map[string]string{spellings, mistakes} {
		for text := range examples {
			f.Add("cron/report", text+" Europe/Berlin", uint32(6_195_600)) // the clocks change
		}
	}
	f.Fuzz(func(t *testing.T, job, expression string, seconds uint32) {
		now := time.Unix(1_800_000_000+int64(seconds%(10*365*24*3600)), 0)
		run, err := Resolve(job, expression, time.Hour, now)
		if err != nil {
			if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
				t.Fatalf("got %v, want CodeInvalid", err)
			}
			return
		}
		if err := holdfast.ValidKeys(append(run.SupersededBy, run.Running, run.Key+jobs.DoneSuffix)); err != nil {
			t.Fatalf("%+v has an invalid key: %v", run, err)
		}
		if at, _ := jobs.ScheduledTime(run.Key); !at.Equal(run.Time) {
			t.Fatalf("the key %q does not end in the time %v", run.Key, run.Time)
		}
		if run.Age < 0 || run.Left < 0 || run.Next <= run.Left || run.Done <= run.Left || run.Done > holdfast.MaxExp.Milliseconds() {
			t.Fatalf("at %v: got %+v, want a window that ends before the next time and before the done mark", now, run)
		}
	})
}

func BenchmarkResolve(b *testing.B) {
	for name, expression := range map[string]string{
		"daily": "0 2 * * * Europe/Berlin", "rare": "0 0 29 2 */7 Europe/Berlin", "never": "* 2 25-31 3 */7 Europe/Berlin",
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, _ = Resolve("report", expression, time.Hour, time.Now()) // "never" is an error
			}
		})
	}
}
