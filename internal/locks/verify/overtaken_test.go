package verify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
)

// A waiter may be passed if it also waits for another key. A history that can lack that key's
// records therefore proves no violation.
func TestOvertakingIsDoubtfulIfTheHistoryMayLackAKey(t *testing.T) {
	at := func(seconds int) time.Time { return time.Date(2026, 3, 1, 2, 0, seconds, 0, time.UTC) }
	hold := func(uid string, version uint64, from, until int, waited time.Duration) holdfast.PastHold {
		return holdfast.PastHold{
			Key: "k", UID: uid, Version: version, Newest: version, From: at(from), Until: at(until), Waited: waited, End: holdfast.EndUnlocked,
		}
	}
	// Owner e passes f at second 50.
	holds := []holdfast.PastHold{
		hold("f", 10, 60, 70, 50*time.Second), hold("e", 9, 50, 60, 30*time.Second), hold("d", 8, 6, 50, 0),
		hold("c", 7, 4, 5, 0), hold("b", 6, 2, 3, 0), hold("a", 5, 0, 1, 0),
	}
	for name, test := range map[string]struct {
		filtered bool
		lastPage holdfast.History
		want     string
	}{
		"all keys":                  {lastPage: holdfast.History{AllKeys: new(true)}, want: "[overtaken]"},
		"a prefix":                  {filtered: true, want: "[passed]"},
		"a restricted access token": {lastPage: holdfast.History{AllKeys: new(false)}, want: "[passed]"},
		"complete before the grant": {lastPage: holdfast.History{Since: at(49)}, want: "[overtaken]"},
		"complete after the grant":  {lastPage: holdfast.History{Since: at(50)}, want: "[passed]"},
		"two clocks": {
			lastPage: holdfast.History{Holds: []holdfast.PastHold{{Key: "other", Version: 11, Newest: 11, TwoClocks: true}}}, want: "[passed]",
		},
	} {
		p := HistoryChecker{Filtered: test.filtered}
		p.Add(holdfast.History{Holds: holds})
		p.Add(test.lastPage)
		r := p.Report()
		if got := fmt.Sprint(summary(r)); got != test.want || r.OrderInDoubt() != r.OK {
			t.Errorf("%s: got %s, and the order is in doubt: %v; want %s", name, got, r.OrderInDoubt(), test.want)
		}
		for _, u := range r.Unchecked {
			if want := `on "k" at ` + formatTime(at(50)); !strings.Contains(u.Message, want) {
				t.Errorf("%s: got %q, want it to contain %q", name, u.Message, want)
			}
		}
	}
}
