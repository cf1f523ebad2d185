package schedule

import (
	"testing"
	"time"
)

func TestStartBelongsToTheWindowThatOpenedLast(t *testing.T) {
	for _, test := range []struct{ schedule, now, at, closes string }{
		{"0 2 * * *", "2027-03-02T02:00:00Z", "2027-03-02T02:00:00Z", "2027-03-03T01:00:00Z"},
		{"0 2 * * *", "2027-03-02T01:59:00Z", "2027-03-02T02:00:00Z", "2027-03-03T01:00:00Z"},
		{"0 2 * * *", "2027-03-02T01:58:59Z", "2027-03-01T02:00:00Z", "2027-03-02T01:00:00Z"},
		{"0 2 * * 1-5", "2027-03-07T12:00:00Z", "2027-03-05T02:00:00Z", "2027-03-06T01:00:00Z"},
		{"*/10 * * * *", "2027-03-02T08:58:59Z", "2027-03-02T08:50:00Z", "2027-03-02T08:59:00Z"},
		{"* * * * *", "2027-03-02T08:50:53Z", "2027-03-02T08:50:00Z", "2027-03-02T08:50:54Z"},
		{"* * * * *", "2027-03-02T08:50:54Z", "2027-03-02T08:51:00Z", "2027-03-02T08:51:54Z"},
		{"0 12 * * * Europe/Berlin", "2027-03-27T11:00:00Z", "2027-03-27T12:00:00+01:00", "2027-03-28T09:59:00Z"}, // a day of 23 hours
	} {
		got := mustParse(t, test.schedule).Current(moment(t, test.now))
		if got.At.Format(time.RFC3339) != test.at || !got.Closes.Equal(moment(t, test.closes)) {
			t.Errorf("%q at %s: got %v until %v, want %s until %s", test.schedule, test.now, got.At, got.Closes, test.at, test.closes)
		}
	}
}
