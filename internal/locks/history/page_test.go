package history

import (
	"reflect"
	"testing"

	"holdfast"
	"holdfast/internal/locks/table"
)

func TestAfterATimeComeTheEarlierHolds(t *testing.T) {
	r := newRecorder(t, 0)
	r.unlocked("k", "a")
	r.unlocked("k", "b")
	read := func(after string) []holdfast.PastHold {
		p, err := NewPage(holdfast.HistoryRequest{After: after}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for i, uid := range []string{"c", "d"} {
			p.AddCurrent(&table.HistoryRecord{Since: r.now + int64(i), Hold: holdfast.Hold{Key: uid, UID: uid, Version: 200}})
		}
		return r.Read(p).Holds
	}
	all := read("")
	if len(all) != 4 {
		t.Fatalf("got %+v, want 4 holds", all)
	}
	for i := range all {
		if got := read(CursorAfter(SortTime(&all[i]))); !reflect.DeepEqual(got, all[i+1:]) {
			t.Errorf("after that of %s: got %+v, want %+v", all[i].UID, got, all[i+1:])
		}
	}
}

// The owner of a revoked upgrade has its shared hold again, with the same version.
func TestHoldIsCurrentAfterARevokedUpgrade(t *testing.T) {
	hold := holdfast.Hold{Key: "k", UID: "a", Mode: holdfast.Shared, Version: 7}
	for again, want := range map[int64]int{
		3000: 2, // a table restores it with a new beginning
		1000: 1, // Redis restores it with its beginning
	} {
		m := New(1 << 20)
		m.Add(1, 2000, &table.Outcome{History: []table.HistoryRecord{{Hold: hold, Since: 1000, End: holdfast.EndUpgraded}}})
		page, err := NewPage(holdfast.HistoryRequest{Key: "k"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		page.AddCurrent(&table.HistoryRecord{Hold: hold, Since: again})
		if got := m.Read(page).Holds; len(got) != want || got[0].End != "" {
			t.Errorf("held again from %d: got %+v, want %d holds, and that the first one is current", again, got, want)
		}
	}
}

func TestKeyOutsideThePrefixHasNoHistory(t *testing.T) {
	r := newRecorder(t, 0)
	r.unlocked("a/1", "before")
	r.unlocked("a/1", "during")
	for prefix, want := range map[string]int{"a/": 1, "b/": 0} {
		h := r.read(holdfast.HistoryRequest{Key: "a/1", Prefix: prefix, From: timeOf(r.now)}, nil)
		if len(h.Holds) != want || (h.Before != nil) != (want > 0) {
			t.Errorf("prefix %s: got %+v after %+v, want %d of each", prefix, h.Holds, h.Before, want)
		}
	}
}

func TestOnlyTheFirstPageHasWaitersUpToTheLimit(t *testing.T) {
	r := newRecorder(t, 0)
	for after, want := range map[string]int{"": 2, CursorAfter(currentOffset + r.now): 0} {
		p, err := NewPage(holdfast.HistoryRequest{Limit: 2, After: after}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"a", "b", "c"} {
			p.AddWaiting(&holdfast.PastWait{Key: key, UID: "u"}, r.now)
		}
		if got := r.Read(p).Waiting; len(got) != want {
			t.Errorf("after %q: got the waiters %+v, want %d", after, got, want)
		}
	}
}
