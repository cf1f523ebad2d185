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
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/engine"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/disk"
)

// lostVersions is more than the number of versions that can be granted between a backup and the loss of the original (rule 5).
const restoreVersionGap = 1 << 40

// Backup writes the state at a moment after the call; see [Store.Backup].
func (l LocalLeader) Backup(ctx context.Context, w io.Writer) error {
	if err := (replicatedLog{l.s}).Verify(ctx); err != nil {
		return err
	}
	snapshot := l.s.engine.Snapshot()
	snapshot.Service = l.s.serviceName
	_, err := snapshot.WriteTo(&halfSpeedWriter{Writer: w, began: time.Now()})
	return err
}

// BackupDir writes the state in the data directory of a stopped store, in the same form. It is for a node of a cluster that has
// lost its majority. The last entries of the log are applied, too, although their requests may never have been answered.
func BackupDir(dir string, w io.Writer) (err error) {
	// Opening the directory would create missing files, and the backup would have no state.
	none := fmt.Errorf("%s is not a data directory with the state of a server", dir)
	switch _, err := os.Stat(filepath.Join(dir, "log")); {
	case errors.Is(err, os.ErrNotExist):
		return none
	case err != nil:
		return fmt.Errorf("the data directory cannot be read: %w", err)
	}
	s, err := replay(dir)
	if err != nil && disk.IsReadOnly(err) {
		var copied string
		if copied, err = disk.CopyReadOnly(dir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
		s, err = replay(copied)
	}
	if err != nil {
		return err
	}
	if s.disk.Last == 0 {
		err = none
	} else {
		snapshot := s.engine.Snapshot()
		identity, _ := disk.ReadIdentity(dir) // the locks matter more than the name
		snapshot.Service, _ = s.disk.Service(identity)
		_, err = snapshot.WriteTo(w)
	}
	return errors.Join(err, s.disk.Close())
}

// replay applies the content of a data directory, for a store that does not run.
func replay(dir string) (*Store, error) {
	options := Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)}
	d, err := disk.Open(options.disk())
	if err != nil {
		return nil, err
	}
	s := &Store{options: options, engine: engine.New(0), disk: d}
	if err := s.replay(); err != nil {
		return nil, errors.Join(disk.Damaged(dir, err), d.Close())
	}
	return s, nil
}

func (s *Store) replay() error {
	newest, err := s.restoreSnapshot()
	if err != nil {
		return err
	}
	return s.disk.EachEntry(newest+1, func(entry *raft.Log) error {
		if entry.Type == raft.LogCommand {
			stateMachine{s}.Apply(entry)
		}
		return nil
	})
}

// Restore creates the data directory of a single node from a backup. New versions are higher than all versions that the original
// can have granted since: they begin at the larger of the wall clock in µs and the last version in the backup + 2^40. When the
// store is opened, each hold gets its full time to live again.
func Restore(ctx context.Context, backup io.Reader, options Options) error {
	t, err := table.ReadSnapshot(backup)
	if err != nil {
		return fmt.Errorf("the backup cannot be used: %w", err)
	}
	floor := t.Version() + restoreVersionGap
	if clock := time.Now().UnixMicro(); clock < engine.MaxClock {
		floor = max(floor, uint64(clock))
	}
	if floor >= engine.LastVersion {
		return errors.New("the backup cannot be used: its versions are used up; start with an empty data directory")
	}
	// Raise the version before writing anything: a crash must not leave a directory that continues the versions of the backup.
	t.Apply(&table.Command{Op: table.RaiseVersion, Floor: floor})
	var raised bytes.Buffer
	if _, err := t.Snapshot().WriteTo(&raised); err != nil {
		return err
	}
	if err := disk.BeginRestore(options.Dir); err != nil {
		return err
	}
	options.restoring, options.serviceName = true, t.Service
	s, err := Open(ctx, options)
	if err != nil {
		return err
	}
	meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Size: int64(raised.Len())}
	err = s.raft.Restore(meta, &raised, 0)
	if err = errors.Join(err, s.Close()); err == nil {
		err = disk.EndRestore(options.Dir)
	}
	if err != nil {
		return fmt.Errorf("the backup cannot be restored: %w", err)
	}
	return nil
}

// IsEmpty reports whether a directory is missing, or has only what mkfs puts into the root of a new file system.
func IsEmpty(dir string) (bool, error) { return disk.IsEmpty(dir) }

// IsNode reports whether a directory belongs to a node of a cluster, which no longer needs [Node.Join].
func IsNode(dir string) bool {
	identity, err := disk.ReadIdentity(dir)
	return identity != nil || err != nil // opening reports the error
}
