package raftstore

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
)

// versionOf briefly locks a key and returns the fencing token.
func versionOf(t *testing.T, s holdfast.Service) uint64 {
	t.Helper()
	grant := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Minute})
	if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: grant.Tokens}); err != nil {
		t.Fatal(err)
	}
	return grant.Tokens[0].Version
}

// The volume is restored to a snapshot, or the directory is replaced by an older copy.
func TestVersionsGrowWhenDiskIsSetBack(t *testing.T) {
	t.Parallel()
	dir, earlier := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "earlier")
	s := open(t, dir)
	versionOf(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(earlier, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	var lost uint64
	for range 20 {
		lost = versionOf(t, s)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if next := versionOf(t, open(t, earlier)); next <= lost {
		t.Errorf("version %d after %d was lost", next, lost)
	}
}

// Before a follower leads, its disk may have been restored to an earlier state, or the disk of a node that has voted for it.
func TestNewLeaderRaisesVersions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, false)
		defer w.end()
		for range 3 {
			first := w.leader()
			versionOf(t, first.running())
			if err := first.running().transferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
			w.eventually("another node leads", func() bool { return w.leader() != first })
			now := uint64(time.Now().UnixMicro())
			if version := versionOf(t, w.leader().running()); version <= now {
				t.Errorf("version %d, although the wall clock is at %d", version, now)
			}
		}
	})
}

// If a machine is restored with its memory, no process restarts. Only its clock then jumps ahead.
func TestVersionsFollowClockWhileLeaderRuns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := openInMemory(t)
		versionOf(t, s)
		entries := s.raft.LastIndex()
		time.Sleep(time.Hour)
		now := uint64(time.Now().UnixMicro())
		first, second := versionOf(t, s), versionOf(t, s)
		if first <= now || second != first+1 {
			t.Errorf("versions %d and %d, with the wall clock at %d", first, second, now)
		}
		if n := s.raft.LastIndex() - entries; n != 4 {
			t.Errorf("%d entries for two locks and two unlocks", n)
		}
	})
}

// Until an entry with a raise is applied, each entry must have one, so that no lock gets a lower version.
func TestEveryEntryRaisesVersionsUntilOneIsApplied(t *testing.T) {
	s := &Store{options: Options{Logger: slog.New(slog.DiscardHandler)}}
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for range 3 {
		if floor := s.floorAt(now); floor != uint64(now.UnixMicro()) {
			t.Errorf("the entry raises to %d, want %d", floor, now.UnixMicro())
		}
	}
}

// A raise cannot be undone.
func TestWrongClockRaisesNothing(t *testing.T) {
	last := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		last, clock time.Time
		raises      bool
	}{
		"an hour later":                            {last, last.Add(time.Hour), true},
		"the clock is behind":                      {last, last.Add(-time.Hour), true}, // which changes nothing in the table
		"not quite a year later":                   {last, last.AddDate(0, 11, 0), true},
		"two years later":                          {last, last.AddDate(2, 0, 0), false},
		"an empty table":                           {time.UnixMilli(0), last.AddDate(2, 0, 0), true},
		"the clock was in 1970 at the first start": {time.Unix(40, 0), last.AddDate(2, 0, 0), true},
		"beyond 2^52 µs":                           {time.UnixMilli(0), time.UnixMicro(1 << 52), false},
		"before 1970":                              {last, time.Unix(-1, 0), false},
	} {
		t.Run(name, func(t *testing.T) {
			var logged bytes.Buffer
			s := &Store{options: Options{Logger: slog.New(slog.NewTextHandler(&logged, nil))}}
			s.versions.latest.Store(test.last.UnixMilli())
			for range 2 { // an entry with a wrong time does not make that time credible
				if floor := s.floorAt(test.clock); (floor != 0) != test.raises {
					t.Errorf("the entry raises to %d", floor)
				}
				s.versions.applied(&raft.Log{AppendedAt: test.clock}, 0)
			}
			if lines := strings.Count(logged.String(), "\n"); test.clock.Unix() > 0 && (lines == 0) != test.raises || lines > 1 {
				t.Errorf("log: %q", &logged)
			}
		})
	}
}

// JSON numbers end at 2^53.
func TestNothingIsGrantedBeyondLastVersion(t *testing.T) {
	t.Parallel()
	s := openInMemory(t)
	holder := lock(t, s, holdfast.LockRequest{UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	waits := make(chan holdfast.Grant, 1)
	go func() {
		grant, _ := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x"), Exp: time.Hour, Wait: time.Hour})
		waits <- grant
	}()
	await(t, s, "x", func(l holdfast.Lock) bool { return len(l.Waiters) == 1 })
	if _, err := s.propose(t.Context(), table.Command{Op: table.RaiseVersion, Floor: engine.LastVersion}); err != nil {
		t.Fatal(err)
	}
	for _, wait := range []time.Duration{0, time.Hour} {
		if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "c", Keys: holdfast.Keys("y"), Wait: wait}); holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
			t.Errorf("a lock request with a wait of %v: %v", wait, err)
		}
	}
	if _, err := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "a", Tokens: holder.Tokens}); err != nil {
		t.Fatal(err)
	}
	if grant := <-waits; len(grant.Tokens) != 1 || grant.Tokens[0].Version >= holdfast.VersionEnd {
		t.Errorf("the request that waited before got %+v", grant)
	}
}
