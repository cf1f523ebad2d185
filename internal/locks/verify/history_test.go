package verify

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast"
)

func TestHistory(t *testing.T) {
	at := func(seconds float64) time.Time {
		return time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC).Add(time.Duration(seconds * float64(time.Second)))
	}
	hold := func(uid string, version uint64, from, until float64) holdfast.PastHold {
		return holdfast.PastHold{Key: "k", UID: uid, Version: version, Newest: version, From: at(from), Until: at(until), End: holdfast.EndUnlocked}
	}
	ended := func(newest uint64, p holdfast.PastHold) holdfast.PastHold {
		p.Newest = newest
		return p
	}
	shared := func(limit int, p holdfast.PastHold) holdfast.PastHold {
		p.Mode, p.Limit = holdfast.Shared, limit
		return p
	}
	held := holdfast.PastHold{Key: "k", UID: "a", Version: 5, Newest: 9, From: at(0)}
	unknown := held
	unknown.Until, unknown.End, unknown.Newest = at(60), holdfast.EndUnknown, 0
	waited := func(p holdfast.PastHold, d time.Duration) holdfast.PastHold {
		p.Waited = d
		return p
	}
	for name, test := range map[string]struct {
		holds []holdfast.PastHold
		want  string
	}{
		"one after the other, the latest first":      {[]holdfast.PastHold{hold("b", 6, 1, 2), hold("a", 5, 0, 1)}, "[]"},
		"several in a millisecond":                   {[]holdfast.PastHold{hold("c", 7, 1, 1), hold("b", 6, 1, 1), hold("a", 5, 1, 1)}, "[]"},
		"two at once":                                {[]holdfast.PastHold{hold("b", 6, 10, 40), ended(6, hold("a", 5, 0, 30))}, "[second_owner]"},
		"two at once, though the clocks deny it":     {[]holdfast.PastHold{hold("b", 6, 31, 40), ended(6, hold("a", 5, 0, 30))}, "[second_owner]"},
		"two at once by clocks only":                 {[]holdfast.PastHold{ended(0, hold("b", 6, 10, 40)), ended(0, hold("a", 5, 0, 30))}, "[no_order seeming]"},
		"a clock that was set back by a minute":      {[]holdfast.PastHold{hold("b", 6, 11, 12), hold("a", 5, 60, 70)}, "[clocks]"},
		"two that share":                             {[]holdfast.PastHold{ended(7, shared(2, hold("a", 5, 0, 3))), ended(7, shared(2, hold("b", 6, 1, 2)))}, "[]"},
		"three that share, which is too many":        {[]holdfast.PastHold{ended(8, shared(2, hold("c", 7, 2, 3))), ended(8, shared(2, hold("b", 6, 1, 3))), ended(8, shared(2, hold("a", 5, 0, 3)))}, "[second_owner]"},
		"the same version twice":                     {[]holdfast.PastHold{hold("b", 5, 1, 2), hold("a", 5, 0, 1)}, "[version_fell]"},
		"one that never ended":                       {[]holdfast.PastHold{held, hold("b", 6, 10, 40)}, "[second_owner]"},
		"one that ended while the server was away":   {[]holdfast.PastHold{hold("b", 6, 10, 40), unknown}, "[no_order]"},
		"an end by the clock of another server":      {[]holdfast.PastHold{hold("b", 6, 29.5, 40), hold("a", 5, 0, 30)}, "[]"},
		"a beginning by the clock of another server": {[]holdfast.PastHold{hold("b", 6, 9.8, 40), hold("a", 5, 10, 10.2)}, "[]"},
		"a version that fell":                        {[]holdfast.PastHold{hold("b", 4, 31, 40), hold("a", 5, 0, 30)}, "[version_fell clocks]"},
		"a request that was overtaken after some rest": {[]holdfast.PastHold{
			waited(hold("f", 10, 60, 70), 55*time.Second), waited(hold("e", 9, 50, 60), 40*time.Second), hold("d", 8, 4, 50),
			hold("c", 7, 2.5, 3), hold("b", 6, 1.5, 2), hold("a", 5, 0, 1),
		}, "[overtaken]"},
	} {
		var p HistoryChecker
		p.Add(holdfast.History{Holds: test.holds})
		r := p.Report()
		if got := fmt.Sprint(summary(r)); got != test.want || r.Events != len(test.holds) {
			t.Errorf("%s: got %s of %d holds, want %s", name, got, r.Events, test.want)
		}
	}
}

func TestHistoryCountsPermits(t *testing.T) {
	// shared returns a hold of the given weight that existed from version until newest.
	shared := func(uid string, weight int32, version, newest uint64) holdfast.PastHold {
		return holdfast.PastHold{
			Key: "k", UID: uid, Mode: holdfast.Shared, Limit: 64, Weight: weight, Version: version, Newest: newest, End: holdfast.EndUnlocked,
		}
	}
	upgrade := holdfast.PastHold{Key: "k", UID: "a", Version: 6, Newest: 6, End: holdfast.EndUndelivered}
	for name, test := range map[string]struct {
		holds []holdfast.PastHold // most recently ended first
		want  []string
	}{
		"weights that add up to the limit": {
			holds: []holdfast.PastHold{shared("c", 0, 7, 7), shared("b", 23, 6, 7), shared("a", 40, 5, 7)},
		},
		"one permit too many": {
			holds: []holdfast.PastHold{shared("c", 0, 7, 7), shared("b", 24, 6, 7), shared("a", 40, 5, 7)},
			want:  []string{`"c" was granted version 7 for 1 of 64 permits, while other owners held 64`},
		},
		"heavy owners, one after the other": {
			holds: []holdfast.PastHold{shared("b", 40, 6, 6), shared("a", 40, 5, 5)},
		},
		"heavy owners at the same time": {
			holds: []holdfast.PastHold{shared("b", 40, 6, 6), shared("a", 40, 5, 6)},
			want:  []string{`"b" was granted version 6 for 40 of 64 permits, while other owners held 40`},
		},
		"an owner whose upgrade was revoked counts once": {
			holds: []holdfast.PastHold{shared("c", 0, 8, 8), shared("b", 24, 7, 8), shared("a", 40, 5, 8), upgrade, shared("a", 40, 5, 6)},
			want:  []string{`"c" was granted version 8 for 1 of 64 permits, while other owners held 64`},
		},
	} {
		var got []string
		for _, f := range reportOf([]holdfast.History{{Holds: test.holds}}).Findings {
			got = append(got, f.Message)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got the findings %q, want %q", name, got, test.want)
		}
	}
}
