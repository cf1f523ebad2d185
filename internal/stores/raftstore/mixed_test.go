package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
)

// restoredDir returns a data directory that was restored from a backup with a lock on "k0".
func restoredDir(t *testing.T) string {
	t.Helper()
	source, _ := made(t, 1)
	var backup bytes.Buffer
	options := Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Timeout: longTimeout}
	if err := errors.Join(BackupDir(source, &backup), Restore(t.Context(), &backup, options)); err != nil {
		t.Fatal(err)
	}
	return options.Dir
}

// lockKeys writes n log entries. It retries during an election.
func lockKeys(t *testing.T, s *Store, n int) {
	t.Helper()
	for i := range n {
		eventually(t, func() bool {
			_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "a", Keys: holdfast.Keys(fmt.Sprint("later", i)), Exp: time.Hour})
			return err == nil
		})
	}
}

// copyNewestSnapshot copies the newest snapshot of s into the data directory dir.
func copyNewestSnapshot(t *testing.T, s *Store, dir string) {
	t.Helper()
	newest, err := s.disk.NewestSnapshot()
	if err != nil || newest == nil {
		t.Fatalf("got the snapshot %v and the error %v, want a snapshot", newest, err)
	}
	name := filepath.Join("snapshots", newest.ID)
	if err := os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(s.options.Dir, name))); err != nil {
		t.Fatal(err)
	}
}

// leaveSnapshot lets s take a snapshot after n more entries, and copies the snapshot into dir.
func leaveSnapshot(t *testing.T, s *Store, n int, dir string) {
	t.Helper()
	lockKeys(t, s, n)
	if err := s.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	copyNewestSnapshot(t, s, dir)
}

// compact runs a single server in dir until it has taken a snapshot. Its log then begins a few
// entries before that snapshot.
func compact(t *testing.T, dir string) {
	t.Helper()
	s := open(t, dir)
	lockKeys(t, s, 10)
	err := s.reconfigure(func(c *raft.ReloadableConfig) { c.TrailingLogs = 3 })
	if err := errors.Join(err, s.raft.Snapshot().Error(), s.Close()); err != nil {
		t.Fatal(err)
	}
}

// A copy replaces the old log and keeps the old snapshots. Each leftover snapshot here is younger
// than the restore, so the snapshots' times cannot reveal the mixture.
func TestRestoredDirectoryWithLeftoverSnapshotDoesNotStart(t *testing.T) {
	t.Parallel()
	for name, mix := range map[string]func(t *testing.T, dir string){
		"over a single server": func(t *testing.T, dir string) {
			leaveSnapshot(t, open(t, t.TempDir()), 10, dir)
		},
		"over a cluster node": func(t *testing.T, dir string) {
			leaveSnapshot(t, stableCluster(t, onDisk, "a")[0].Store, 10, dir)
		},
		"over an earlier restore": func(t *testing.T, dir string) {
			old := open(t, restoredDir(t))
			copyNewestSnapshot(t, old, dir)
			leaveSnapshot(t, old, 10, dir)
		},
		"after its log has grown past the leftover snapshot": func(t *testing.T, dir string) {
			open(t, dir).Close() // each start begins another term
			s := open(t, dir)
			lockKeys(t, s, 30)
			s.Close()
			leaveSnapshot(t, open(t, t.TempDir()), 15, dir)
		},
		"after it has compacted its log": func(t *testing.T, dir string) {
			compact(t, dir)
			old := restoredDir(t)
			for range 5 { // the leftover snapshot needs a later term to count as the newest
				open(t, old).Close()
			}
			leaveSnapshot(t, open(t, old), 30, dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := restoredDir(t)
			mix(t, dir)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			s, err := openStore(ctx, Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
			if err == nil {
				s.Close()
			}
			// The second attempt also shows that the first one has left the log in place.
			for _, err := range []error{err, BackupDir(dir, io.Discard)} {
				if err == nil || !strings.Contains(err.Error(), "mixes a restored backup") {
					t.Errorf("got %v, want an error about the mixture", err)
				}
			}
		})
	}
}

// interruptedNode returns a stopped node that crashed while it took over the single server's
// directory dir. It has saved its first snapshot, but has not cleared the log.
func interruptedNode(t *testing.T, dir string) *node {
	t.Helper()
	n := newNode(t, "a", copyDir(t, dir)).start()
	n.stop()
	copyNewestSnapshot(t, n.Store, dir)
	if err := os.Rename(filepath.Join(n.options.Dir, "node.json"), filepath.Join(dir, "node.json")); err != nil {
		t.Fatal(err)
	}
	n.options.Dir = dir
	return n
}

// The follower has saved the leader's snapshot, but has neither cleared its log nor removed its older
// snapshots. Those can include the snapshot of a restore.
func TestFollowerStartsAfterACrashWhileInstallingASnapshot(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(t *testing.T) *node{
		"a new node":      func(t *testing.T) *node { return newNode(t, "a", t.TempDir()) },
		"a restored node": func(t *testing.T) *node { return newNode(t, "a", restoredDir(t)) },
		"a restored node that also crashed when it became a node": func(t *testing.T) *node {
			return interruptedNode(t, restoredDir(t))
		},
		"a node with a compacted log that also crashed when it became a node": func(t *testing.T) *node {
			dir := t.TempDir()
			compact(t, dir)
			return interruptedNode(t, dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := prepare(t).start()
			b, c := newNode(t, "b", t.TempDir(), a).start(), newNode(t, "c", t.TempDir(), a).start()
			awaitVoters(t, a, b, c)
			a.stop()
			leader, _ := leaderOf(t, []*node{b, c})
			leaveSnapshot(t, leader.Store, 10, a.options.Dir)
			awaitVoters(t, a.start(), b, c)
			eventually(t, func() bool {
				held, _ := a.Check(t.Context(), []string{"later9"})
				return held
			})
		})
	}
}
