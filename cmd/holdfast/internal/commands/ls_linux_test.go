package commands

import (
	"strings"
	"testing"
	"time"

	"holdfast"
)

// The dead owner is late, the done job has no owner that could be, and the last server does not know.
func TestListTellsLivingOwnersFromDeadOnes(t *testing.T) {
	holder := func(uid string, heard, due time.Duration) []holdfast.Holder {
		return []holdfast.Holder{{UID: uid, Version: 3, Exp: 9 * time.Minute, Held: 4 * time.Minute, Heard: heard, Due: due}}
	}
	dead := holder("dead", 4*time.Minute, -time.Minute)
	got := onTerminal(t, 8, func() error {
		return printLocks([]holdfast.Lock{
			{Key: "a", Holders: holder("alive", 20*time.Second, 160*time.Second)},
			{Key: "b", Holders: holder("slow", 3*time.Minute, -time.Millisecond)},
			{Key: "c", Holders: dead, Waiters: []holdfast.Waiter{{UID: "next", Waited: time.Second}}},
			{Key: "d/done", Holders: dead},
			{Key: "e", Holders: holder("unknown", 0, 0)},
			{Key: "f", Holders: holder("redis", 25*time.Second, 0)},
		})
	})
	want := []string{
		"KEY STATE UID VERSION MODE LIMIT TTL AGE RENEWED DUE NOTE",
		"a held alive 3 exclusive - 9m0s 4m0s 20s 2m40s",
		"b held slow 3 exclusive - 9m0s 4m0s 3m0s 0s",
		"c held dead 3 exclusive - 9m0s 4m0s 4m0s 1m0s late",
		"c waits next - exclusive - - 1s - -",
		"d/done done dead 3 exclusive - 9m0s 4m0s - -",
		"e held unknown 3 exclusive - 9m0s 4m0s - -",
		"f held redis 3 exclusive - 9m0s 4m0s 25s -",
	}
	for i, line := range got {
		if strings.Join(strings.Fields(line), " ") != want[i] {
			t.Errorf("got %s\nwant %s", line, want[i])
		}
	}
	if said, want := describeOverdue(dead[0]), `"dead" last acquired or renewed the lock 4m0s ago`; said != want {
		t.Errorf("an owner with an unknown schedule: got %s, want %s", said, want)
	}
	dead[0].UID = "web-1/4711/MFRGGZDFMZTWQ2LK"
	if said := describeOverdue(dead[0]); said != `"web-1/4711/MFRGGZDFMZTWQ2LK" last acquired or renewed the lock 4m0s ago, and is 1m0s overdue: it has crashed, or does not renew its locks` {
		t.Error(said)
	}
	dead[0].Heard--
	if said := describeOverdue(dead[0]); !strings.HasSuffix(said, "it has probably crashed or is disconnected") {
		t.Error(said)
	}
}

func TestShowGivesTheAgeSinceTheGrantAfterAFailover(t *testing.T) {
	got := describeRenewal(holdfast.Holder{UID: "a", Age: 43 * time.Second, Held: 21 * time.Second, Heard: time.Second})
	if want := `"a" has held the lock for 43s, and last renewed it 1s ago`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
