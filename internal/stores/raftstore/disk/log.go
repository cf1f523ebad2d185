package disk

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/platform/stats"
)

// Log wraps Raft's log store to measure write latency, expose stalled and failed writes, and signal
// when a snapshot is due.
//
// Raft takes a snapshot after a fixed number of entries, regardless of their size. A busy store
// writes entries of about 40 KB, so the default of 65,536 entries would fill 2 GiB and take minutes
// to replay.
//
// Log therefore adds a rule based on size: a snapshot is due when the log has grown by the size of
// the previous snapshot. A restart then reads about as much log data as snapshot data. Taking the
// snapshots costs about 2% of the time spent writing entries.
type Log struct {
	raft.LogStore
	WriteBegan atomic.Int64     // start of the current write in Unix nanoseconds; zero if idle
	WriteTime  *stats.Histogram // write latencies, including failed writes
	Entries    atomic.Uint64    // number of entries written
	Grown      atomic.Int64     // bytes of entry data since the last snapshot
	Due        chan struct{}    // signaled when a snapshot is due; buffered

	// Jitter keeps the nodes of a cluster from taking their snapshots at the same time, which they
	// would otherwise do because they all have the same log. It is a factor that the Limit method
	// applies to its result, and each process picks its own value.
	Jitter float64

	limit    int64        // upper bound for the result of the Limit method, in bytes
	snapshot atomic.Int64 // size of the last snapshot, in bytes

	failure atomic.Pointer[failedWrite] // nil unless the last write failed
}

type failedWrite struct {
	index uint64 // of the first entry
	err   error
}

// minSnapshotGrowth is the minimum log growth between snapshots, in bytes. Replaying this much
// takes about 200 ms.
const minSnapshotGrowth = 16 << 20

// NewLog wraps Raft's log store. The limit argument is the maximum number of bytes by which the log
// may grow before a snapshot is due.
func NewLog(logs raft.LogStore, limit int64) *Log {
	return &Log{LogStore: logs, WriteTime: stats.NewHistogram(stats.Latencies), Jitter: 1, limit: limit, Due: make(chan struct{}, 1)}
}

// Limit returns the number of bytes by which the log may grow before the next snapshot is due.
func (l *Log) Limit() int64 {
	return int64(l.Jitter * float64(min(l.limit, max(minSnapshotGrowth, l.snapshot.Load()))))
}

// IsMonotonic implements [raft.MonotonicLogStore]. It must be forwarded explicitly, because the
// embedded interface hides the method from Raft's type assertion.
func (l *Log) IsMonotonic() bool {
	inner, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && inner.IsMonotonic()
}

func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs durably writes entries and updates the metrics.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	began := time.Now()
	l.WriteBegan.Store(began.UnixNano())
	defer l.WriteBegan.Store(0)
	err := l.LogStore.StoreLogs(entries)
	l.WriteTime.AddSince(began)
	if err != nil {
		l.failure.Store(&failedWrite{entries[0].Index, err})
		return err
	}
	l.failure.Store(nil)
	l.Entries.Add(uint64(len(entries)))
	l.grow(entries)
	return nil
}

// WriteError returns the error of the last write, or nil if that write succeeded. It also returns
// nil once the given index of the last applied entry has reached the failed write: the node has
// then stored a snapshot instead, and Raft will not retry the write.
func (l *Log) WriteError(applied uint64) error {
	if failure := l.failure.Load(); failure != nil && failure.index > applied {
		return failure.err
	}
	return nil
}

// grow adds the size of the entries to l.Grown. If the total reaches l.Limit(), it signals l.Due.
func (l *Log) grow(entries []*raft.Log) {
	var written int64
	for _, entry := range entries {
		written += int64(len(entry.Data))
	}
	if l.Grown.Add(written) >= l.Limit() {
		select {
		case l.Due <- struct{}{}:
		default: // already signaled
		}
	}
}

// SnapshotTaken must be called at the moment when a snapshot is captured. Once the snapshot is
// durable, the caller must call the returned function with the snapshot's size in bytes. That
// function reduces l.Grown by the size of the entries that the snapshot covers.
func (l *Log) SnapshotTaken() (onDisk func(size int64)) {
	included := l.Grown.Load()
	return func(size int64) {
		l.snapshot.Store(size)
		l.Grown.Add(-included)
	}
}

// Stall measures how long an operation has been running by sampling it periodically. Time during
// which the process was paused or starved of CPU is not counted, because it says nothing about the
// disk.
type Stall struct {
	current int64 // ID of the operation
	last    time.Time
	seen    time.Duration
}

// Observe takes one sample and returns how long the current operation has been running. operationID
// identifies that operation, and is zero if none is running.
//
// Observe must be called about once per interval, with the current time. If two calls are further
// apart, the process was probably paused, so at most two intervals of the gap are counted.
func (s *Stall) Observe(operationID int64, now time.Time, interval time.Duration) time.Duration {
	if operationID == 0 || operationID != s.current {
		s.current, s.seen = operationID, 0
	} else {
		s.seen += min(now.Sub(s.last), 2*interval)
	}
	s.last = now
	return s.seen
}
