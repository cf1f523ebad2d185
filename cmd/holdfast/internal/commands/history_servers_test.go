package commands

import (
	"context"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/locks/history"
	"holdfast/internal/wire"
)

func TestHistoryAsksAllServersOverRedis(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 12, 22, 2, 10, second, 0, time.UTC) }
	hold := func(version uint64, until int, end holdfast.End) holdfast.PastHold {
		p := holdfast.PastHold{Key: "k", UID: "owner", Version: version, From: at(int(version)), End: end}
		if end != "" {
			p.Until = at(until)
		}
		return p
	}
	waited, forced := hold(5, 6, holdfast.EndForced), hold(5, 6, holdfast.EndForced)
	waited.Waited, forced.By = time.Second, "ops"
	first := []holdfast.PastHold{hold(7, 0, ""), waited, hold(3, 9, holdfast.EndUnknown), hold(1, 2, holdfast.EndUnlocked)}
	second := []holdfast.PastHold{hold(7, 8, holdfast.EndExpired), forced, hold(3, 4, holdfast.EndUnlocked), hold(2, 3, holdfast.EndUnlocked)}
	broken := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer broken.Close()
	for _, test := range []struct {
		name     string
		partial  bool
		limit    int
		versions []uint64
		whose    coverage
		broken   coverage // the coverage if one of the servers does not respond
		since    time.Time
	}{
		{"over Redis", true, 10, []uint64{7, 5, 3, 2, 1}, allServers, someServers, at(1)},
		{"the latest four", true, 4, []uint64{7, 5, 3, 2}, allServers, someServers, at(1)},
		{"a cluster", false, 10, []uint64{7, 5, 3, 1}, oneServer, oneServer, at(0)},
	} {
		var flags connect.Flags
		for i, holds := range [][]holdfast.PastHold{first, second} {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				limit, _ := strconv.Atoi(r.URL.Query().Get("limit"))
				w.Write(wire.AppendHistory(nil, holdfast.History{AllKeys: new(true), Partial: test.partial, Since: at(i), Holds: holds[:min(limit, len(holds))]}))
			}))
			defer server.Close()
			flags.Server = append(flags.Server, server.URL)
		}
		read := func() (holdfast.History, coverage) {
			locks, err := flags.Client()
			if err != nil {
				t.Fatal(err)
			}
			defer locks.Close()
			got, whose, err := readMergedHistory(t.Context(), flags, locks, holdfast.HistoryRequest{}, test.limit)
			if err != nil {
				t.Fatal(err)
			}
			return got, whose
		}
		got, whose := read()
		var versions []uint64
		for _, p := range got.Holds {
			versions = append(versions, p.Version)
		}
		if !slices.Equal(versions, test.versions) || whose != test.whose || !got.Since.Equal(test.since) {
			t.Errorf("%s: got versions %v, of servers %v, since %v", test.name, versions, whose, got.Since)
		}
		if test.partial && (got.Holds[0].End != holdfast.EndExpired || got.Holds[1].Waited != time.Second || got.Holds[1].By != "ops") {
			t.Errorf("%s: got %+v", test.name, got.Holds[:2])
		}
		_, err := history.NewPage(holdfast.HistoryRequest{After: got.Next}, nil)
		if hasMore := test.limit == 4; err != nil || (got.Next != "") != hasMore {
			t.Errorf("%s: got the next page %q, %v", test.name, got.Next, err)
		}
		flags.Server[0] = broken.URL
		if _, whose := read(); whose != test.broken {
			t.Errorf("%s, with a server that does not answer: got the answers of servers %v", test.name, whose)
		}
	}
}

// Each hold conflicts with the next one. The first server has not seen the end of a or b: b ended
// only after that server had responded.
func TestMergedHistoryHasOneOwnerAtATime(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 12, 22, 2, 10, second, 0, time.UTC) }
	a := holdfast.PastHold{Key: "k", UID: "a", Version: 1, From: at(1), Until: at(50), End: holdfast.EndUnknown}
	b := holdfast.PastHold{Key: "k", UID: "b", Version: 2, From: at(10)}
	c := holdfast.PastHold{Key: "k", UID: "c", Version: 3, From: at(20)}
	other := holdfast.PastHold{Key: "other", UID: "a", Version: 2, From: at(10)}
	reader := holdfast.PastHold{Key: "shared", UID: "a", Mode: holdfast.Shared, Version: 4, From: at(10)}
	upgrade := holdfast.PastHold{Key: "shared", UID: "a", Version: 5, From: at(11), Until: at(12), End: holdfast.EndUndelivered}
	answers := []holdfast.History{{Holds: []holdfast.PastHold{b, a, other, reader}}, {Holds: []holdfast.PastHold{c, other, upgrade, reader}}}
	for from, want := range map[int]string{
		0:  "c other:a shared:a b-20 shared:a-12 a-10",
		15: "c other:a shared:a b-20",
	} {
		var got []string
		for _, p := range mergeHistories(answers, at(from), 10).Holds {
			text := p.UID
			if p.Key != "k" {
				text = p.Key + ":" + text
			}
			if p.End != "" {
				text += "-" + strconv.Itoa(p.Until.Second())
			}
			got = append(got, text)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("from second %d: got %v, want %s", from, got, want)
		}
	}
}

// The first server has granted the hold of a, and has not seen its end.
func TestMergedHistoryKnowsTheOwnerBefore(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 12, 22, 2, 10, second, 0, time.UTC) }
	a := holdfast.PastHold{Key: "k", UID: "a", Version: 1, From: at(1), Until: at(12), End: holdfast.EndUnknown}
	unlocked, late := a, a
	unlocked.Until, unlocked.End = at(5), holdfast.EndUnlocked
	late.Until, late.End = at(20), holdfast.EndUnlocked
	b := holdfast.PastHold{Key: "k", UID: "b", Version: 2, From: at(6), Until: at(8), End: holdfast.EndUnlocked}
	for _, test := range []struct {
		name   string
		second holdfast.History
		want   *holdfast.PastHold
	}{
		{"a has unlocked it", holdfast.History{Before: &unlocked}, &unlocked},
		{"b had it after a", holdfast.History{Before: &b}, &b},
		{"a still had it", holdfast.History{Holds: []holdfast.PastHold{late}}, nil},
	} {
		got := mergeHistories([]holdfast.History{{Before: &a}, test.second}, at(15), 10).Before
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestMergedHistoryHasTheLatestFirst(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2026, 12, 22, 2, 10, second, 0, time.UTC) }
	var answers []holdfast.History
	for _, seconds := range [][]int{{4, 1}, {3, 2}} { // each server has seen other requests
		var h holdfast.History
		for _, second := range seconds {
			h.Abandoned = append(h.Abandoned, holdfast.PastWait{Key: "k", UID: "a", From: at(0), Until: at(second)})
			h.Deadlocks = append(h.Deadlocks, holdfast.PastDeadlock{Time: at(second)})
		}
		answers = append(answers, h)
	}
	all := mergeHistories(answers, time.Time{}, 10)
	for i := range 4 {
		if want := at(4 - i); !all.Abandoned[i].Until.Equal(want) || !all.Deadlocks[i].Time.Equal(want) {
			t.Errorf("%d: got %v and %v, want %v", i, all.Abandoned[i].Until, all.Deadlocks[i].Time, want)
		}
	}
}

func TestShowEndsWithASignalWhileItReadsTheHistory(t *testing.T) {
	ctx, interrupt := context.WithCancelCause(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		interrupt(exit.Signal(syscall.SIGINT))
		<-r.Context().Done()
	}))
	defer server.Close()
	c := Show{JSONFlags: connect.JSONFlags{Flags: connect.Flags{Server: []string{server.URL}}}, Key: "k"}
	locks, err := c.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	if _, err := c.printLatest(ctx, locks, true); exit.Status(err) != exit.SignalBase+int(syscall.SIGINT) {
		t.Errorf("got %v, want the signal", err)
	}
}

func TestVerdictSaysWhoHasAnswered(t *testing.T) {
	since := time.Date(2026, 12, 22, 2, 0, 0, 0, time.UTC)
	for whose, want := range map[coverage][2]string{
		oneServer: {
			"probably nobody held it",
			"held by a, as far as this server knows",
		},
		someServers: {
			"probably nobody held it",
			"held by a, as far as the servers that answered know",
		},
		allServers: {"nobody held it, as far as these servers know", "held by a, as far as these servers know"},
	} {
		a := period{since.Add(time.Minute), since.Add(time.Minute), since.Add(time.Hour), whose}
		h := holdfast.History{Since: since, Partial: whose != allServers}
		if got := verdict(h, a, localTime); got != want[0] {
			t.Errorf("got %q, want %q", got, want[0])
		}
		h.Holds = []holdfast.PastHold{{Key: "k", UID: "a", Mode: holdfast.Shared, Version: 1, From: since}}
		if got := verdict(h, a, localTime); got != want[1] {
			t.Errorf("got %q, want %q", got, want[1])
		}
	}
}
