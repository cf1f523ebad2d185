package settings

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/locks/jobs"
)

func TestExpectedJobs(t *testing.T) {
	var got ExpectedJobs
	want := jobs.Expected{{Prefix: "report/", MaxAge: 26 * time.Hour}, {Prefix: "export/day=", MaxAge: 8 * 24 * time.Hour}}
	if err := got.UnmarshalText([]byte("report/ = 26h,\n export/day==8d,")); err != nil || !slices.Equal(got.Jobs(), want) {
		t.Errorf("got %v, %v; want %v", got.Jobs(), err, want)
	}
	for _, text := range []string{"a/", "a/=", "a/=26", "a/=0s", "a/=-1h", "a/=1w", "=1h", "a=1h,a=2h", "a=1h b=2h", "a=1h;b=2h", "a=1h\nb=2h"} {
		if err := new(ExpectedJobs).UnmarshalText([]byte(text)); err == nil || !strings.Contains(err.Error(), "PREFIX=MAX_AGE") {
			t.Errorf("%q: got %v, want an error that shows the right form", text, err)
		}
	}
}
