package raftstore

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/stores/raftstore/disk"
)

func openSmall(t *testing.T, dir string, most int64) *Store {
	t.Helper()
	s, err := openStore(t.Context(), Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), SnapshotBytes: most})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// fill locks a number of keys, each with a note of a kilobyte.
func fill(t *testing.T, s *Store, name string, keys int) {
	t.Helper()
	for i := range keys {
		lock(t, s, holdfast.LockRequest{
			UID: "u", Keys: holdfast.Keys(fmt.Sprint(name, i)), Exp: time.Hour, Note: strings.Repeat("x", holdfast.MaxNote),
		})
	}
}

// size returns the size of the entries in the log, and their number.
func size(t *testing.T, s *Store) (bytes int64, entries int) {
	t.Helper()
	err := s.disk.EachEntry(0, func(entry *raft.Log) error {
		bytes, entries = bytes+int64(len(entry.Data)), entries+1
		return nil
	})
	if err != nil && !strings.Contains(err.Error(), "log not found") { // the log is being truncated
		t.Fatal(err)
	}
	return bytes, entries
}

func TestGrownLogIsTruncated(t *testing.T) {
	t.Parallel()
	const most = 64 << 10
	dir := t.TempDir()
	s := openSmall(t, dir, most)
	for round := range 5 {
		fill(t, s, fmt.Sprint(round, "/"), 60) // about the limit
	}
	eventually(t, func() bool {
		bytes, entries := size(t, s)
		usual := s.raft.ReloadableConfig().TrailingLogs == s.options.SnapshotEvery/4 // from now on, whenever the log is truncated
		return bytes < most*3/2 && entries > 1 && s.disk.Log.Grown.Load() < most && usual
	})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again := openSmall(t, dir, most)
	if count, err := again.Count(t.Context()); err != nil || count.Holds != 300 {
		t.Error(count, err)
	}
}

// reluctant fails to write the first two snapshots.
type reluctant struct {
	raft.SnapshotStore
	refused atomic.Int32
}

func (r *reluctant) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, at uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	if r.refused.Add(1) <= 2 {
		return nil, syscall.ENOSPC
	}
	return r.SnapshotStore.Create(version, index, term, members, at, transport)
}

// The repetition must not depend on another write to the log, since the disk may be full.
func TestFailedSnapshotIsRepeated(t *testing.T) {
	t.Parallel()
	const most = 64 << 10
	var snapshots reluctant
	s, err := openStore(t.Context(), Options{
		Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), SnapshotBytes: most,
		openStorage: func(options disk.Options) (disk.Storage, error) {
			kept, err := disk.OpenStorage(options)
			snapshots.SnapshotStore, kept.Snapshots = kept.Snapshots, &snapshots
			return kept, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	fill(t, s, "", 70)
	eventually(t, func() bool { return s.disk.Log.Grown.Load() < most })
	if tried := snapshots.refused.Load(); tried != 3 {
		t.Errorf("tried %d times", tried)
	}
}

// Compaction must leave at least one entry. If Raft tried to delete all entries and the disk
// failed, Raft would block until the deletion succeeded. The test takes two snapshots in a row,
// because a snapshot may be due just after one has arrived from another node.
func TestSnapshotLeavesPartOfLog(t *testing.T) {
	s := openSmall(t, t.TempDir(), 0)
	fill(t, s, "", 5)
	for range 2 {
		if err := s.snapshotNow(); err != nil {
			t.Fatal(err)
		}
		if _, entries := size(t, s); entries == 0 {
			t.Error("the log is empty")
		}
	}
}

func TestLogThatGrewBeforeRestartIsTruncated(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openSmall(t, dir, 0)
	fill(t, s, "", 60)
	if newest, err := s.disk.NewestSnapshot(); newest != nil || err != nil {
		t.Fatal(newest, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again := openSmall(t, dir, 32<<10)
	eventually(t, func() bool {
		newest, err := again.disk.NewestSnapshot()
		return newest != nil && err == nil
	})
}

// countedSnapshots counts how often a snapshot is read.
type countedSnapshots struct {
	raft.SnapshotStore
	read atomic.Int32
}

func (c *countedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	c.read.Add(1)
	return c.SnapshotStore.Open(id)
}

func TestStartReadsSnapshotOnce(t *testing.T) {
	dir := t.TempDir()
	s := openSmall(t, dir, 0)
	fill(t, s, "before/", 5)
	if err := s.snapshotNow(); err != nil {
		t.Fatal(err)
	}
	fill(t, s, "after/", 5)
	before := contents(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	var snapshots countedSnapshots
	again, err := openStore(t.Context(), Options{
		Dir: dir, Logger: slog.New(slog.DiscardHandler),
		openStorage: func(options disk.Options) (disk.Storage, error) {
			kept, err := disk.OpenStorage(options)
			snapshots.SnapshotStore, kept.Snapshots = kept.Snapshots, &snapshots
			return kept, err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if after := contents(t, again); after != before {
		t.Errorf("the table was\n%s\nand now is\n%s", before, after)
	}
	if read := snapshots.read.Load(); read != 1 {
		t.Errorf("the snapshot was read %d times", read)
	}
}
