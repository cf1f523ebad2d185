package raftstore

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"holdfast"
)

// past returns the whole history of a store.
func past(t *testing.T, s *Store) holdfast.History {
	t.Helper()
	h, err := s.History(t.Context(), holdfast.HistoryRequest{Limit: holdfast.MaxPage}, nil)
	if err != nil {
		t.Fatal(err)
	}
	h.Now = time.Time{} // differs from one response to the next
	return h
}

// makeHistory lets the owners lock a key one after the other.
func makeHistory(t *testing.T, s *Store, owners ...string) {
	t.Helper()
	for _, uid := range owners {
		grant := lock(t, s, holdfast.LockRequest{UID: uid, Keys: holdfast.Keys("deploy/production"), Exp: time.Hour, Note: "release"})
		if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens}); err != nil {
			t.Fatal(err)
		}
	}
}

// The times must be the original ones, whether they come from the file or from the log.
func TestHistorySurvivesARestart(t *testing.T) {
	for name, prepare := range map[string]func(s *Store, dir string) (after string){
		"the server stopped": func(s *Store, dir string) string {
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			return dir
		},
		"the server was killed": func(_ *Store, dir string) string { return copyDir(t, dir) },
		"the server was killed after a snapshot": func(s *Store, dir string) string {
			if err := s.snapshotNow(); err != nil {
				t.Fatal(err)
			}
			makeHistory(t, s, "d", "e")
			return copyDir(t, dir)
		},
		"the server was killed, and the file is damaged": func(_ *Store, dir string) string {
			after := copyDir(t, dir)
			if err := os.WriteFile(filepath.Join(after, "history"), []byte("HFHIST\x00\x01and nothing else"), 0o600); err != nil {
				t.Fatal(err)
			}
			return after
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			first := open(t, dir)
			makeHistory(t, first, "a", "b", "c")
			lock(t, first, holdfast.LockRequest{UID: "lasts", Keys: holdfast.Keys("printer"), Exp: time.Hour})
			after := prepare(first, dir)
			want := past(t, first)
			time.Sleep(5 * time.Millisecond)
			second := open(t, after)
			if got := past(t, second); !reflect.DeepEqual(got, want) || len(got.Holds) < 4 {
				t.Errorf("after the restart:\n got %+v\nwant %+v", got, want)
			}
			makeHistory(t, second, "x")
		})
	}
}

// A snapshot may be newer than the file, for example if writing the file failed.
func TestHistoryBeginsAnewAfterAGap(t *testing.T) {
	dir := t.TempDir()
	first := open(t, dir)
	makeHistory(t, first, "a", "b")
	if err := first.snapshotNow(); err != nil {
		t.Fatal(err)
	}
	makeHistory(t, first, "c")
	after := copyDir(t, dir)
	if err := os.Remove(filepath.Join(after, "history")); err != nil {
		t.Fatal(err)
	}
	whole := past(t, first)
	got := past(t, open(t, after))
	if len(got.Holds) != 1 || got.Holds[0].UID != "c" || !got.Since.Equal(whole.Holds[1].Until) {
		t.Errorf("got %+v, want the hold of c, and a Since at the end of b's hold: %+v", got, whole.Holds)
	}
}

// Every node has the same history with the same times, even after a leader change.
func TestEveryNodeHasTheHistory(t *testing.T) {
	nodes := cluster(t, "a", "b", "c")
	leader, others := leaderOf(t, nodes)
	makeHistory(t, leader.Store, "one", "two")
	makeHistory(t, others[0].Store, "three")
	same := func(nodes ...*node) {
		t.Helper()
		eventually(t, func() bool {
			first := past(t, nodes[0].Store)
			for _, n := range nodes[1:] {
				if !reflect.DeepEqual(past(t, n.Store).Holds, first.Holds) {
					return false
				}
			}
			return len(first.Holds) > 2
		})
	}
	same(nodes...)
	if _, err := others[1].Force(t.Context(), holdfast.ForceRequest{Key: "nothing"}); err != nil {
		t.Fatal(err)
	}
	lock(t, leader.Store, holdfast.LockRequest{UID: "gone", Keys: holdfast.Keys("x"), Exp: time.Hour})
	if _, err := others[0].Force(t.Context(), holdfast.ForceRequest{Key: "x", Reason: "its host is gone", By: "ops"}); err != nil {
		t.Fatal(err)
	}
	if err := leader.Close(); err != nil {
		t.Fatal(err)
	}
	same(others...)
	eventually(t, func() bool { // the next leader applies the last commands
		last := past(t, others[1].Store).Holds[0]
		return last.UID == "gone" && last.End == holdfast.EndForced && last.Reason == "its host is gone" && last.By == "ops"
	})
}

func TestHistoryCanBeTurnedOff(t *testing.T) {
	dir := t.TempDir()
	s, err := openStore(t.Context(), Options{Dir: dir, HistoryBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	makeHistory(t, s, "a")
	if _, err := s.History(t.Context(), holdfast.HistoryRequest{}, nil); holdfast.ErrorCode(err) != holdfast.CodeNotFound {
		t.Errorf("got %v, want an error that the server has no history", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "history")); !os.IsNotExist(err) {
		t.Errorf("the server has written the file: %v", err)
	}
}
