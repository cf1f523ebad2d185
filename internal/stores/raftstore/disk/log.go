package disk

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/platform/stats"
)

// Log wraps raft's log. It shows whether a write hangs, how long writes take, and when a snapshot is due.
//
// Raft takes a snapshot after a number of entries, whatever their size. An entry of a busy store has some 40 KB, so 65,536 of
// them would fill a disk of 2 GiB, and a start would apply them for minutes. So a snapshot is also due when the log has grown by
// the size of the last snapshot: then a start reads about as much of the log as of the snapshot, and writing snapshots takes a
// fiftieth of the time that the entries take.
type Log struct {
	raft.LogStore
	WriteBegan atomic.Int64     // identifies the write in progress by its start; zero if there is none
	WriteTime  *stats.Histogram // durations of writes, failed ones too
	Entries    atomic.Uint64    // written to disk
	Grown      atomic.Int64     // bytes of entries since the last snapshot
	Due        chan struct{}    // receives a value when a snapshot is due; has a buffer of one

	// A snapshot is due after Share times the usual growth. Share differs between processes, so that the nodes of a cluster,
	// which have the same log, do not write their snapshots at the same time.
	Jitter float64

	limit    int64        // bytes; see Limit
	snapshot atomic.Int64 // bytes of the last snapshot
}

// minSnapshotGrowth is the minimum growth of the log between two snapshots, in bytes. A start applies this much in some 200 ms.
const minSnapshotGrowth = 16 << 20

// NewLog wraps a log. At most limit bytes of entries should follow a snapshot.
func NewLog(logs raft.LogStore, limit int64) *Log {
	return &Log{LogStore: logs, WriteTime: stats.NewHistogram(stats.Latencies), Jitter: 1, limit: limit, Due: make(chan struct{}, 1)}
}

// Limit returns the value of Grown at which a snapshot is due.
func (l *Log) Limit() int64 {
	return int64(l.Jitter * float64(min(l.limit, max(minSnapshotGrowth, l.snapshot.Load()))))
}

// IsMonotonic reports whether the log refuses gaps. Raft asks, and an embedded interface would hide the answer.
func (l *Log) IsMonotonic() bool {
	inner, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && inner.IsMonotonic()
}

func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs writes entries, and returns when they are on disk.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	began := time.Now()
	l.WriteBegan.Store(began.UnixNano())
	defer l.WriteBegan.Store(0)
	err := l.LogStore.StoreLogs(entries)
	l.WriteTime.AddSince(began)
	if err == nil {
		l.Entries.Add(uint64(len(entries)))
		l.grow(entries)
	}
	return err
}

// grow counts bytes that were written.
func (l *Log) grow(entries []*raft.Log) {
	var written int64
	for _, entry := range entries {
		written += int64(len(entry.Data))
	}
	if l.Grown.Add(written) >= l.Limit() {
		select {
		case l.Due <- struct{}{}:
		default: // already signalled
		}
	}
}

// SnapshotTaken must be called when a snapshot of the state is taken. The returned function must be called when the snapshot is
// on disk, with its size in bytes.
func (l *Log) SnapshotTaken() (onDisk func(size int64)) {
	included := l.Grown.Load()
	return func(size int64) {
		l.snapshot.Store(size)
		l.Grown.Add(-included)
	}
}

// Stall measures how long an operation has been in progress, by repeated observations. Time in which the process was paused or
// had no processor does not count, since the disk may be fine.
type Stall struct {
	current int64 // identifies the operation
	last    time.Time
	seen    time.Duration
}

// Observe returns for how long the current operation has been observed. It must be called about once per interval, with a number
// that identifies the operation; zero if there is none.
func (s *Stall) Observe(current int64, now time.Time, interval time.Duration) time.Duration {
	if current == 0 || current != s.current {
		s.current, s.seen = current, 0
	} else {
		s.seen += min(now.Sub(s.last), 2*interval)
	}
	s.last = now
	return s.seen
}
