package walfix

import (
	"context"
	"log/slog"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
)

// Log is a log of raft-wal with the patches of this package.
type Log struct {
	*wal.WAL
	Torn int // the number of bytes of an unfinished write after a crash, which Open has removed

	meta        *metaStore
	stopRetries context.CancelFunc
}

// Open opens the log in a directory, or creates one. The logger receives the messages of this package, and raftLogger those of
// the library.
func Open(dir string, logger *slog.Logger, raftLogger hclog.Logger) (*Log, error) {
	closing, stopRetries := context.WithCancel(context.Background())
	meta := &metaStore{closing: closing, logger: logger}
	log, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithLogger(raftLogger),
		wal.WithSegmentFiler(segmentFiler{segment.NewFiler(dir, zeroedFiles{logFiles()}), dir}))
	if err != nil {
		stopRetries()
		meta.Close()
		return nil, err
	}
	return &Log{WAL: log, Torn: meta.torn, meta: meta, stopRetries: stopRetries}, nil
}

// WaitsForRoom reports whether a failed write is being repeated until the disk has space.
func (l *Log) WaitingForSpace() bool { return l.meta.retrying.Load() }

// Close closes the log, even while a failed write is being repeated.
func (l *Log) Close() error {
	l.stopRetries()
	return l.WAL.Close()
}
