package verify

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
)

// script makes events of lines such as "granted k a 5 shared 2": type, key, uid, version, mode and limit. A weight
// is written as "*40". A line that begins with "+" belongs to the command of the line before. "hole" leaves out IDs.
func script(t *testing.T, text string) (events []holdfast.Event) {
	t.Helper()
	id, at := uint64(100), time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC)
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0:
			continue
		case fields[0] == "hole":
			id += 10
			continue
		case fields[0] == "+":
			fields = fields[1:]
		default:
			at = at.Add(time.Second)
		}
		e := holdfast.Event{ID: id, Type: holdfast.EventType(fields[0]), Time: at}
		id++
		if e.Type == holdfast.EventGap {
			events = append(events, e)
			continue
		}
		e.Key, e.UID = fields[1], fields[2]
		for _, field := range fields[3:] {
			n, err := strconv.Atoi(strings.TrimPrefix(field, "*"))
			switch {
			case field == "shared":
				e.Mode = holdfast.Shared
			case err != nil:
				t.Fatalf("%q in %q", field, line)
			case field[0] == '*':
				e.Weight = int32(n)
			case e.Mode == holdfast.Shared && (e.Version > 0 || e.Type == holdfast.EventWaiting):
				e.Limit = n
			default:
				e.Version = uint64(n)
			}
		}
		events = append(events, e)
	}
	return events
}

func TestStream(t *testing.T) {
	for _, test := range []struct {
		name, events string
		filtered     bool
		calm         bool     // before these events, three owners got k without waiting
		want         []string // the rules that were broken, and what was not seen
	}{
		{name: "one owner after the other", events: `
			granted k a 5
			waiting k b
			released k a 5
			+ granted k b 6
			expired k b 6`},
		{name: "a second owner", events: `
			granted k a 5
			granted k b 6`,
			want: []string{"second_owner"}},
		{name: "a second owner that shares the key", events: `
			granted k a 5
			granted k b 6 shared`,
			want: []string{"second_owner"}},
		{name: "a hold that has disappeared is reported once", events: `
			granted k a 5
			granted k b 6
			released k b 6
			granted k c 7
			released k a 5`,
			want: []string{"second_owner"}},
		{name: "owners that share the key", events: `
			granted k a 5 shared 2
			granted k b 6 shared 2
			released k a 5 shared 2
			granted k c 7 shared 2`},
		{name: "too many owners that share the key", events: `
			granted k a 5 shared 2
			granted k b 6 shared 2
			granted k c 7 shared 2`,
			want: []string{"second_owner"}},
		{name: "weights that add up to the limit", events: `
			granted k a 5 shared 64 *40
			granted k b 6 shared 64 *23
			granted k c 7 shared 64
			released k a 5 shared 64 *40
			granted k d 8 shared 64 *40`},
		{name: "a weight that exceeds the free permits", events: `
			granted k a 5 shared 64
			granted k b 6 shared 64 *64`,
			want: []string{"second_owner"}},
		{name: "a grant after a heavy owner has taken all permits", events: `
			granted k a 5 shared 64 *64
			granted k b 6 shared 64`,
			want: []string{"second_owner"}},
		{name: "the weight of a hold from before the first event", events: `
			extended k a 5 shared 64 *40
			granted k b 6 shared 64 *25`,
			want: []string{"second_owner"}},
		{name: "the weight of a hold whose upgrade was revoked", events: `
			granted k a 5 shared 64 *40
			granted k a 6
			granted k a 5 shared 64 *40
			granted k b 7 shared 64 *25`,
			want: []string{"second_owner"}},
		{name: "a heavy waiter that an equally heavy request overtook", calm: true, events: `
			granted k a 5 shared 64 *40
			granted k x 6 shared 64
			waiting k b shared 64 *40
			waiting k c shared 64 *40
			released k a 5 shared 64 *40
			+ granted k c 7 shared 64 *40`,
			want: []string{"overtaken"}},
		{name: "a heavy waiter that a light, possibly nested request passed", calm: true, events: `
			granted k a 5 shared 64 *40
			waiting k b shared 64 *40
			granted k c 6 shared 64 *8
			released k c 6 shared 64 *8`,
			want: []string{"passed"}},
		{name: "an end that may have been lost", events: `
			granted k a 5
			hole
			granted k b 6`,
			want: []string{"missing"}},
		{name: "an end that is not among all events of the key", filtered: true, events: `
			granted k a 5
			hole
			granted k b 6`,
			want: []string{"second_owner"}},
		{name: "an end that may be in a gap", events: `
			granted k a 5
			gap
			granted k b 6`,
			want: []string{"gap"}},
		{name: "a hold from before a gap that still exists after a later grant", events: `
			granted k a 5
			gap
			granted k b 6
			released k b 6
			released k a 5`,
			want: []string{"second_owner", "gap"}},
		{name: "a hold from before the first event that still exists after a later grant", events: `
			granted k b 6
			extended k a 5`,
			want: []string{"second_owner"}},
		{name: "a hold from before the first event", events: `
			extended k a 5
			released k a 5
			granted k b 6`},
		{name: "a version that fell", events: `
			granted j a 5
			granted k b 4`,
			want: []string{"version_fell"}},
		{name: "a version that fell in a gap", events: `
			granted j a 5
			gap
			granted k b 4`,
			want: []string{"version_fell", "gap"}},
		{name: "one version for two owners", events: `
			granted j a 5
			granted k b 5`,
			want: []string{"version_fell"}},
		{name: "one version for two keys of a request", events: `
			granted j a 5
			+ granted k a 5`},
		{name: "an upgrade that was revoked", events: `
			granted k a 5 shared
			granted k a 6
			granted k a 5 shared
			granted k b 7 shared`},
		{name: "an overtaken request", calm: true, events: `
			granted k a 5
			waiting k b
			waiting k c
			released k a 5
			+ granted k c 6`,
			want: []string{"overtaken"}},
		{name: "a request that did not wait, and overtook another one", calm: true, events: `
			granted k a 5
			waiting k b
			released k a 5
			granted k c 6
			released k c 6
			granted k d 7
			released k d 7`,
			want: []string{"overtaken"}},
		{name: "an overtaken request for a place", calm: true, events: `
			granted k a 5 shared 2
			granted k x 6 shared 2
			waiting k b shared 2
			waiting k c shared 2
			released k a 5 shared 2
			+ granted k c 7 shared 2`,
			want: []string{"overtaken"}},
		{name: "a request that may have waited since before the first event", events: `
			waiting k b
			released k a 5
			+ granted k c 6
			released k c 6`},
		{name: "a request that has left the queue", calm: true, events: `
			granted k a 5
			waiting k b
			waiting k c
			cancelled k b
			released k a 5
			+ granted k c 6`},
		{name: "a request that waits for another key, too", calm: true, events: `
			granted k a 5
			granted j c 6
			waiting k b
			+ waiting j b
			waiting k c
			released k a 5
			+ granted k c 7`,
			want: []string{"passed"}},
		{name: "events that are there twice", events: `
			granted k a 5
			released k a 5`,
			want: []string{"repeated"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			stream := StreamChecker{Filtered: test.filtered}
			text := test.events
			if test.calm {
				text = "granted k x 1\nreleased k x 1\ngranted k y 2\nreleased k y 2\ngranted k z 3\nreleased k z 3\n" + text
			}
			events := script(t, text)
			if slices.Contains(test.want, "repeated") {
				events = append(events, events...)
			}
			for _, e := range events {
				stream.Add(e)
			}
			if got := summary(stream.Report()); fmt.Sprint(got) != fmt.Sprint(test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

// The same events may have been saved from several servers. Those of another service have the same IDs.
func TestOnlyWhatWasLeftOutIsIncomplete(t *testing.T) {
	saved, other := script(t, "granted k a 5\nreleased k a 5"), script(t, "granted k b 5\nreleased k b 5")
	for _, test := range []struct {
		name  string
		files [][]holdfast.Event
		want  bool
	}{
		{"no event", nil, true},
		{"from one server", [][]holdfast.Event{saved}, false},
		{"from three servers", [][]holdfast.Event{saved, saved, saved}, false},
		{"half of them of another service", [][]holdfast.Event{saved, other}, true},
		{"most of them of another service", [][]holdfast.Event{saved, other, other}, true},
	} {
		var stream StreamChecker
		for _, e := range slices.Concat(test.files...) {
			stream.Add(e)
		}
		if got := stream.Report().Incomplete; got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

// summary returns the rules that were broken, and the reasons why something was not seen.
func summary(r Report) (all []string) {
	for _, f := range r.Findings {
		all = append(all, string(f.Rule))
	}
	for _, u := range r.Unchecked {
		all = append(all, string(u.Reason))
	}
	return all
}

// A finding names the event that shows it, and both owners.
func TestFindingNamesTheOwners(t *testing.T) {
	var stream StreamChecker
	for _, e := range script(t, "granted deploy a 5\ngranted deploy b 6") {
		stream.Add(e)
	}
	r := stream.Report()
	if r.OK || len(r.Findings) != 1 {
		t.Fatalf("%+v", r)
	}
	f := r.Findings[0]
	if f.Key != "deploy" || f.Event != 101 || f.Time.IsZero() || !strings.Contains(f.Message, `"a" held version 5`) || !strings.Contains(f.Message, `"b" was granted version 6`) {
		t.Errorf("%+v", f)
	}
}

func TestFindingCountsPermits(t *testing.T) {
	var stream StreamChecker
	for _, e := range script(t, "granted ram a 5 shared 64 *24\ngranted ram b 6 shared 64 *8\ngranted ram c 7 shared 64 *40") {
		stream.Add(e)
	}
	const want = `"c" was granted version 7 for 40 of 64 permits, while other owners held 32`
	if got := stream.Report().Findings; len(got) != 1 || got[0].Message != want {
		t.Errorf("got %+v, want one finding with the message %q", got, want)
	}
}

// The memory is limited however many keys are in use. Keys that are free do not count as forgotten.
func TestMemoryIsLimited(t *testing.T) {
	for _, released := range []bool{false, true} {
		stream := StreamChecker{keys: keys{limit: 100_000}}
		for i := range uint64(5000) {
			e := holdfast.Event{ID: 2*i + 1, Type: holdfast.EventGranted, Key: fmt.Sprint("k", i), UID: "a", Version: i + 1}
			stream.Add(e)
			e.ID++
			if e.Type = holdfast.EventExtended; released {
				e.Type = holdfast.EventReleased
			}
			stream.Add(e)
		}
		r := stream.Report()
		if n := len(stream.keys.byName); n < 50 || n > 250 || stream.keys.size > 100_000 {
			t.Errorf("%d keys of %d bytes are remembered", n, stream.keys.size)
		}
		want := "[forgotten]"
		if released {
			want = "[]"
		}
		if got := summary(r); fmt.Sprint(got) != want {
			t.Errorf("released %v: got %v, want %s", released, got, want)
		}
	}
}
