package walfix

import (
	"context"
	"log/slog"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
)

// Log is a raft-wal log with this package's workarounds applied.
type Log struct {
	*wal.WAL
	Torn int // size in bytes of the torn write that Open removed, if any

	meta        *metaStore
	stopRetries context.CancelFunc
}

// Open opens or creates the log in dir. This package logs its messages to logger, and raft-wal logs
// to raftLogger.
func Open(dir string, logger *slog.Logger, raftLogger hclog.Logger) (*Log, error) {
	closing, stopRetries := context.WithCancel(context.Background())
	meta := &metaStore{closing: closing, logger: logger}
	log, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithLogger(raftLogger),
		wal.WithSegmentFiler(newSegmentFiler(segment.NewFiler(dir, zeroedFiles{logFiles()}), dir)))
	if err != nil {
		stopRetries()
		meta.Close()
		return nil, err
	}
	return &Log{WAL: log, Torn: meta.torn, meta: meta, stopRetries: stopRetries}, nil
}

// WaitingForSpace reports whether a failed metadata write is being retried, usually because the
// disk is full.
func (l *Log) WaitingForSpace() bool { return l.meta.retrying.Load() }

// Close aborts any retries and closes the log.
func (l *Log) Close() error {
	l.stopRetries()
	return l.WAL.Close()
}
