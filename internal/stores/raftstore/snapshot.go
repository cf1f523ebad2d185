package raftstore

import (
	"cmp"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
)

// snapshotRetryInterval is the pause after a failed snapshot; the disk may be full.
const snapshotRetryInterval = time.Second

// takeDueSnapshots takes a snapshot whenever the log has grown by [disk.Log.Limit].
func (s *Store) takeDueSnapshots() {
	for {
		select {
		case <-s.disk.Log.Due:
		case <-s.dataDirLostCh:
			return
		case <-s.ctx.Done():
			return
		}
		for s.disk.Log.Grown.Load() >= s.disk.Log.Limit() && s.snapshotNow() != nil {
			if !timing.Sleep(s.ctx, snapshotRetryInterval) { // raft logs the error
				return
			}
		}
	}
}

// snapshotNow takes a snapshot. The log keeps the newest entries since the previous snapshot, up to a quarter of
// Options.SnapshotBytes, for followers that are slightly behind.
func (s *Store) snapshotNow() error {
	last, err := s.disk.Log.LastIndex()
	newest, readErr := s.disk.NewestSnapshot()
	if err := cmp.Or(err, readErr); err != nil {
		return err
	}
	if newest != nil {
		last -= min(last, newest.Index)
	}
	usual := s.options.trailingEntries()
	share := min(1, float64(s.options.SnapshotBytes)/4/float64(max(1, s.disk.Log.Grown.Load())))
	if err := s.reconfigure(func(c *raft.ReloadableConfig) { c.TrailingLogs = min(usual, max(1, uint64(share*float64(last)))) }); err != nil {
		return err
	}
	err = s.raft.Snapshot().Error()
	again := s.reconfigure(func(c *raft.ReloadableConfig) { c.TrailingLogs = usual })
	return cmp.Or(err, again)
}

// reconfigure changes settings of raft, and keeps the others.
func (s *Store) reconfigure(change func(*raft.ReloadableConfig)) error {
	s.configLock.Lock()
	defer s.configLock.Unlock()
	config := s.raft.ReloadableConfig()
	change(&config)
	return s.raft.ReloadConfig(config)
}

// Snapshot returns at once, and Persist writes the snapshot; see table.Snapshot.
func (m stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	if m.s.disk.IsLost() { // raft would write to another directory, and then remove entries there
		return nil, errDataDirLost()
	}
	return snapshot{m.s.engine.Snapshot(), m.s.disk.Log.SnapshotTaken(), m.s.writeHistory}, nil
}

type snapshot struct {
	*table.Snapshot
	onDisk func(size int64) // to be called when the snapshot is on disk

	// writeHistory must be called before that: raft may then remove entries from the log that the history needs.
	writeHistory func()
}

// Persist writes the snapshot while the table changes.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	size, err := s.WriteTo(&halfSpeedWriter{Writer: sink, began: time.Now(), throttleDisk: true})
	if err != nil {
		sink.Cancel()
		return err
	}
	s.writeHistory()
	if err := sink.Close(); err != nil {
		return err
	}
	s.onDisk(size)
	return nil
}

// Release does nothing: the garbage collector frees the snapshot.
func (s snapshot) Release() {}

// halfSpeedWriter pauses after each write for as long as it took to encode the data. So a snapshot or a backup, which is not
// urgent, leaves at least half of a processor to locks.
type halfSpeedWriter struct {
	io.Writer
	began        time.Time // when the caller began to encode the data
	throttleDisk bool      // also spare the disk: the pause includes the time of the write
}

func (u *halfSpeedWriter) Write(piece []byte) (int, error) {
	took := time.Since(u.began)
	n, err := u.Writer.Write(piece)
	if u.throttleDisk {
		took = time.Since(u.began)
	}
	time.Sleep(took)
	u.began = time.Now()
	return n, err
}
