package commands

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/internal/http/api"
	"holdfast/internal/stores/memory"
	"holdfast/internal/wire"
)

// The tests of the web page use the same cases.
func TestVerdict(t *testing.T) {
	file, err := os.ReadFile("../../../../internal/http/ui/testdata/past.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name, Verdict string
		From, Until   time.Time
		Now           time.Time // if missing, long after the other times
		Answer        json.RawMessage
		All           bool // the request is for all keys
	}
	if err := json.Unmarshal(file, &cases); err != nil {
		t.Fatal(err)
	}
	for _, test := range cases {
		h, err := wire.Read[holdfast.History](test.Answer)
		if err != nil {
			t.Fatal(err)
		}
		at := func(at time.Time) string { return at.Format("2006-01-02T15:04:05.000Z") }
		if test.Now.IsZero() {
			test.Now = test.Until.Add(time.Hour)
		}
		a := period{from: test.From, until: test.Until, now: test.Now}
		got := verdict(h, a, at)
		if test.All {
			got = describeAbsence(h, a, at, noMatch)
		}
		if got != test.Verdict {
			t.Errorf("%s: got %q, want %q", test.Name, got, test.Verdict)
		}
	}
}

// The flags reject a time in the future, but this machine's clock may be ahead of the server's.
func TestHistoryNamesNoOwnerForTheServersFuture(t *testing.T) {
	store := memory.New()
	defer store.Close()
	if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "carol", Keys: holdfast.Keys("k"), Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(api.New(store, api.Options{}))
	defer server.Close()
	flags := connect.JSONFlags{Flags: connect.Flags{Server: []string{server.URL}, Patience: time.Minute}}
	ahead := time.Now().Add(48 * time.Hour)
	for text, want := range map[string]string{
		ahead.Format(time.RFC3339): "unknown: that time is in the future",
		"0s":                       "held by carol",
	} {
		at, err := parseTimeArg(text, ahead)
		if err != nil {
			t.Fatal(err)
		}
		if got := stderrOf(t, (&History{JSONFlags: flags, Key: "k", At: &at, Limit: 100}).Run); !strings.Contains(got, want) {
			t.Errorf("--at %s: got %q, want %q", text, got, want)
		}
	}
}

// At 02:10 one owner held the key, one waited and got it later, and one gave up.
func TestHistoryTellsHoldersFromWaiters(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 12, 21, 2, minute, 0, 0, time.UTC) }
	history := holdfast.History{
		Holds: []holdfast.PastHold{
			{Key: "k", UID: "next", From: at(31), Waited: 25 * time.Minute, Note: "later"},
			{Key: "k", UID: "owner", From: at(5), Until: at(31), End: holdfast.EndForced, Reason: "stuck", By: "ops"},
		},
		Abandoned: []holdfast.PastWait{{Key: "k", UID: "left", From: at(8), Until: at(12)}},
		Deadlocks: []holdfast.PastDeadlock{{Time: at(10), Cycle: []holdfast.Link{{UID: "a", Key: "x"}, {UID: "b", Key: "y"}}}},
	}
	for _, test := range []struct {
		req  holdfast.HistoryRequest
		want string
	}{
		{holdfast.HistoryRequest{From: at(10), Until: at(10)}, `
			held owner 02:05 02:31 forced stuck ops
			waited next 02:06 02:31 granted
			waited left 02:08 02:12 gave up
			deadlock a 02:10 02:10 refused`},
		{holdfast.HistoryRequest{From: at(0), Until: at(59)}, `
			held owner 02:05 02:31 forced stuck ops
			held next 02:31 -
			waited left 02:08 02:12 gave up
			deadlock a 02:10 02:10 refused`},
		{holdfast.HistoryRequest{}, `
			held next 02:31 -
			deadlock a 02:10 02:10 refused
			waited left 02:08 02:12 gave up
			held owner 02:05 02:31 forced stuck ops`},
	} {
		var got strings.Builder
		for _, r := range historyRows(history, test.req) {
			until := "-"
			if !r.Until.IsZero() {
				until = r.Until.Format("15:04")
			}
			line := fmt.Sprintln(r.state, r.UID, r.From.Format("15:04"), until, r.End, r.Reason, r.By)
			got.WriteString("\n" + strings.TrimSpace(line))
		}
		if want := strings.ReplaceAll(test.want, "\t", ""); got.String() != want {
			t.Errorf("got:%s\nwant:%s", got.String(), want)
		}
	}
	if text := cycleText(history.Deadlocks[0].Cycle); text != "a waited for x of b, b waited for y of a" {
		t.Error(text)
	}
}

// The clock of this machine may differ from that of the server, which has measured the other times.
func TestWaitIsMeasuredWithTheClockOfTheServer(t *testing.T) {
	now := time.Now().Add(-time.Hour)
	history := holdfast.History{Now: now, Waiting: []holdfast.PastWait{{Key: "k", UID: "a", From: now.Add(-time.Second)}}}
	if rows := waitingRows(history); len(rows) != 1 || rows[0].Waited != time.Second {
		t.Errorf("got %+v, want a wait of 1s", rows)
	}
}

func TestCompletenessIsOneSentence(t *testing.T) {
	since := time.Date(2026, 12, 21, 2, 10, 0, 0, time.Local)
	for _, test := range []struct {
		history holdfast.History
		whose   coverage
		want    string
	}{
		{holdfast.History{Since: since}, oneServer, ""},
		{holdfast.History{Since: since, Partial: true}, oneServer, ", except for changes through other servers; " + queryAllHint},
		{holdfast.History{Since: since, Partial: true}, someServers, ", except for changes through other servers"},
		{holdfast.History{Since: since, AllKeys: new(false)}, oneServer, ", for the keys that you may list"},
	} {
		if got, want := describeCompleteness(test.history, test.whose), "complete since 2026-12-21 02:10:00"+test.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
