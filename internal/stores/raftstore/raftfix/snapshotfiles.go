package raftfix

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// snapshotStore wraps Raft's file snapshot store and removes the files of failed snapshots
// immediately. hashicorp/raft v1.7.3 leaves them behind when the disk is full, so it stays full.
type snapshotStore struct {
	raft.SnapshotStore
	dir string // the data directory
}

// OpenSnapshots opens the snapshot store in the data directory dir. It removes unfinished snapshots
// left by a previous process, each of which can be as large as the whole state.
func OpenSnapshots(dir string, logger *slog.Logger) (raft.SnapshotStore, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, Logger(logger))
	if err != nil {
		// Raft fails if it cannot create a test file, but keeps only the text of that error.
		// Callers need the cause, such as a full disk.
		return nil, cmp.Or(tryCreate(filepath.Join(dir, "snapshots")), err)
	}
	s := snapshotStore{store, dir}
	if err := s.removeUnfinished("*"); err != nil {
		return nil, fmt.Errorf("an unfinished snapshot cannot be removed: %w", err)
	}
	return s, nil
}

// tryCreate creates and removes a file in dir.
func tryCreate(dir string) error {
	file, err := os.CreateTemp(dir, "test-*.tmp")
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), os.Remove(file.Name()))
}

func (s snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, transport)
	if err != nil {
		// The snapshot's ID ends in a timestamp that is unknown here, hence the wildcard.
		return nil, errors.Join(err, s.removeUnfinished(fmt.Sprintf("%d-%d-*", term, index)))
	}
	return snapshotSink{sink, s}, nil
}

// removeUnfinished removes the unfinished snapshots whose IDs match the given glob pattern.
func (s snapshotStore) removeUnfinished(ids string) error {
	unfinished, err := fs.Glob(os.DirFS(s.dir), "snapshots/"+ids+".tmp")
	for _, name := range unfinished {
		dir := filepath.Join(s.dir, name)
		// Truncate first: Raft may still have the file open, which would keep its blocks allocated.
		os.Truncate(filepath.Join(dir, "state.bin"), 0)
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

type snapshotSink struct {
	raft.SnapshotSink
	store snapshotStore
}

func (s snapshotSink) Close() error {
	return errors.Join(s.SnapshotSink.Close(), s.store.removeUnfinished(s.ID()))
}

func (s snapshotSink) Cancel() error {
	s.SnapshotSink.Cancel() // on failure, removeUnfinished cleans up
	return s.store.removeUnfinished(s.ID())
}
