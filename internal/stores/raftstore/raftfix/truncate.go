package raftfix

import (
	"context"
	"log/slog"

	"github.com/hashicorp/raft"
)

// cachedEntries is the number of recent entries kept in memory, so that Raft can replicate and
// apply them without reading the disk. It is small because an entry can take megabytes.
const cachedEntries = 16

// NewLog wraps Raft's log store with a cache. The wrapper also retries some failed writes until the
// closing context is done, because Raft would mishandle their errors; see truncatedLog.
func NewLog(closing context.Context, logger *slog.Logger, log raft.LogStore) (raft.LogStore, error) {
	return raft.NewLogCache(cachedEntries, &truncatedLog{LogStore: log, closing: closing, logger: logger})
}

// truncatedLog retries two kinds of failed writes, and blocks Raft in the meantime. After either
// failure, hashicorp/raft v1.7.3 would continue in an inconsistent state:
//
//   - Raft clears the log after installing a snapshot. If clearing fails, the old entries remain.
//     The log then rejects the next entries, because they would leave a gap.
//   - Raft truncates conflicting entries and then writes their replacements. If that write fails,
//     Raft still treats the truncated entries as the end of the log, and rejects all further
//     entries. A comment in its appendEntries function admits this.
type truncatedLog struct {
	raft.LogStore
	closing   context.Context
	logger    *slog.Logger
	truncated bool // the tail was truncated and nothing has been written since
}

// IsMonotonic implements [raft.MonotonicLogStore]. It must be forwarded explicitly, because the
// embedded interface hides the method from Raft's type assertion.
func (l *truncatedLog) IsMonotonic() bool {
	inner, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && inner.IsMonotonic()
}

// DeleteRange deletes the log entries in the given range of indexes. If the range covers the whole
// log, a failed deletion is retried until it succeeds, because Raft would carry on as if the log
// were empty. For any other range, DeleteRange returns the error, which Raft handles correctly.
func (l *truncatedLog) DeleteRange(first, last uint64) error {
	drop := func() error { return l.LogStore.DeleteRange(first, last) }
	begin, err := l.FirstIndex()
	if err != nil {
		return drop()
	}
	if end, err := l.LastIndex(); err != nil || last < end {
		return drop()
	}
	if begin < first {
		err := drop()
		l.truncated = l.truncated || err == nil
		return err
	}
	mustWrite(l.closing, l.logger, drop)
	return nil
}

// StoreLogs appends entries to the log. If the tail of the log has just been truncated, the entries
// replace that tail, and StoreLogs retries the write until it succeeds. At any other time, a failed
// write returns its error.
func (l *truncatedLog) StoreLogs(entries []*raft.Log) error {
	write := func() error { return l.LogStore.StoreLogs(entries) }
	if !l.truncated {
		return write()
	}
	mustWrite(l.closing, l.logger, write)
	l.truncated = false
	return nil
}
