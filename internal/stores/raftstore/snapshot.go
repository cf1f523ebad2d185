package raftstore

import (
	"cmp"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/platform/timing"
)

// snapshotRetryInterval is the delay after a failed snapshot, such as one on a full disk.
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
			if !timing.Sleep(s.ctx, snapshotRetryInterval) { // Raft has logged the error
				return
			}
		}
	}
}

// snapshotNow takes a snapshot and compacts the log.
//
// Compaction keeps the newest entries, so that a follower that is slightly behind can catch up from
// the log. It keeps only entries written since the previous snapshot, and at most about a quarter
// of Options.SnapshotBytes.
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

// reconfigure updates Raft's reloadable configuration with the given function.
func (s *Store) reconfigure(change func(*raft.ReloadableConfig)) error {
	s.configLock.Lock()
	defer s.configLock.Unlock()
	config := s.raft.ReloadableConfig()
	change(&config)
	return s.raft.ReloadConfig(config)
}

// Snapshot captures the table without blocking; see [table.Snapshot]. Persist does the writing.
func (m stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	// Take no snapshot if the data directory has been removed or replaced. Raft would write and
	// delete snapshot files in whatever directory is now at that path.
	if m.s.disk.IsLost() {
		return nil, errDataDirLost()
	}
	return snapshot{m.s.engine.Snapshot(), m.s.disk.Log.SnapshotTaken(), m.s.writeHistory}, nil
}

// snapshot implements [raft.FSMSnapshot].
type snapshot struct {
	*table.Snapshot
	onDisk func(size int64) // records the snapshot's size; call it once the snapshot is durable

	// writeHistory saves the lock history to its file. Persist must call it before closing the
	// snapshot's sink. Once the sink is closed, Raft may compact the log, and unsaved history could
	// no longer be rebuilt from the log entries.
	writeHistory func()
}

// Persist writes the snapshot to sink. The table may change concurrently.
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

// Release is a no-op, because the garbage collector frees the snapshot.
func (s snapshot) Release() {}

// halfSpeedWriter throttles its caller to a 50% duty cycle: after each write, it sleeps for as long
// as the caller took to produce the data. This keeps snapshots and backups from starving lock
// requests of CPU time.
type halfSpeedWriter struct {
	io.Writer
	began time.Time // when the caller started producing the next piece
	// If throttleDisk is true, the writer also sleeps for as long as each write took. That halves
	// the load on the disk.
	throttleDisk bool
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
