package history

import (
	"bytes"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

func TestTotalWaitDoesNotOverflow(t *testing.T) {
	const requests, day = 107_000, 24 * time.Hour
	r := newRecorder(t, 0)
	grants := make([]table.Grant, requests)
	for i := range grants {
		grants[i] = table.Grant{Tokens: []holdfast.Token{{Key: "k", Version: 1}}, Waited: day.Milliseconds()}
	}
	r.command(table.Outcome{Grants: grants})
	var file bytes.Buffer
	if err := r.Save(r.now)(&file, func() uint64 { return r.applied }); err != nil {
		t.Fatal(err)
	}
	loaded := newRecorder(t, 0)
	if err := loaded.Load(file.Bytes()); err != nil {
		t.Fatalf("loading the saved history: got %v, want no error", err)
	}
	current := NewContention(time.Time{}, nil)
	for range requests {
		current.AddCurrent("k", day)
	}
	got := loaded.ReadContention(current, timeOf(r.now), 0).Prefixes
	want := holdfast.PrefixWaits{Prefix: "k", Waits: 2 * requests, Waited: maxMillis * time.Millisecond, Longest: day}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
