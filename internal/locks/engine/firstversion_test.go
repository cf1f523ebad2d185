package engine

import (
	"testing"
	"time"
)

func TestFirstVersionDoesNotFollowWrongClock(t *testing.T) {
	built := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		now     time.Time
		want    time.Time
		certain bool
	}{
		"a right clock":                  {built.Add(time.Hour), built.Add(time.Hour), true},
		"1970, before the time is known": {time.Unix(40, 0), built.Add(time.Minute), false},
		"the time of the last shutdown":  {built.Add(-time.Second), built.Add(time.Minute), false},
		"the year 2200":                  {built.AddDate(173, 0, 0), built.Add(time.Minute), false},
	} {
		floor, certain := firstVersion(test.now, built, time.Minute)
		if floor != uint64(test.want.UnixMicro()) || certain != test.certain {
			t.Errorf("%s: versions begin at %v, certain: %v; want %v, %v", name, time.UnixMicro(int64(floor)).UTC(), certain, test.want, test.certain)
		}
	}
}

// After a restart of the process, versions must be higher, whatever the clock says.
func TestUptimeGrows(t *testing.T) {
	first := uptime()
	if first <= 0 {
		t.Fatalf("the machine has been running for %v", first)
	}
	time.Sleep(time.Millisecond)
	if again := uptime(); again <= first {
		t.Errorf("the uptime is %v, and was %v before", again, first)
	}
}

func TestBuildDateIsKnownAndPast(t *testing.T) {
	if built := BuildTime(); built.Before(earliestBuild) || built.After(time.Now().Add(24*time.Hour)) {
		t.Errorf("built at %v", built)
	}
}
