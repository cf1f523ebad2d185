package raftfix

import (
	"context"
	"log/slog"

	"github.com/hashicorp/raft"
)

// cachedEntries is the number of recent entries kept in memory, so that Raft can replicate and
// apply them without reading the disk. It is small because an entry can take megabytes.
const cachedEntries = 16

// NewLog wraps Raft's log store with a cache. Failed writes whose errors Raft would mishandle are
// retried until closing is done.
func NewLog(closing context.Context, logger *slog.Logger, log raft.LogStore) (raft.LogStore, error) {
	return raft.NewLogCache(cachedEntries, &truncatedLog{LogStore: log, closing: closing, logger: logger})
}

// truncatedLog retries the failed writes after which hashicorp/raft v1.7.3 would carry on in an
// inconsistent state. Raft is blocked during the retries. There are two cases:
//
//   - Raft clears the log after installing a snapshot. If that fails, the log rejects the next
//     entries as a gap.
//   - Raft truncates conflicting entries and then fails to write their replacements. It still
//     treats the truncated entries as the end of the log (a comment in its appendEntries admits
//     this) and rejects all further entries.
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

// DeleteRange deletes the entries from first to last. If the range covers the whole log, a failed
// deletion is retried until it succeeds, because Raft would carry on as if the log were empty. For
// any other range, DeleteRange returns the error, which Raft handles correctly.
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

// StoreLogs writes entries. It retries only if they replace a truncated tail.
func (l *truncatedLog) StoreLogs(entries []*raft.Log) error {
	write := func() error { return l.LogStore.StoreLogs(entries) }
	if !l.truncated {
		return write()
	}
	mustWrite(l.closing, l.logger, write)
	l.truncated = false
	return nil
}
