// Package disk opens the data directory of a store. It gives raft its log, its stable store and
// its snapshots, and checks them first: damage stops a start with a message that says what to do.
package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/table"
	"holdfast/internal/stores/raftstore/raftfix"
	"holdfast/internal/stores/raftstore/walfix"
)

// Disk is an open data directory, which holds
//
//	restoring   exists while a backup is restored, and after an unfinished restore
//	LOCK        locked by the process that uses the directory
//	node.json   the identity of a node of a cluster
//	log/        the log, and raft's term and vote
//	snapshots/  the last two snapshots
//	history     past locks; see history.go of the store
type Disk struct {
	Storage
	Log     *Log           // wraps Storage.Logs
	Terms   *raftfix.Terms // wraps Storage.Stable
	Process uint64         // random; identifies this process in the entries that it writes
	Members []raft.Server  // according to the log and the snapshots when they were opened
	Last    uint64         // the index of the last entry when they were opened

	checked *table.Table // the table in the newest snapshot, until ReadSnapshot returns it
	newest  string       // ID of that snapshot
}

type Options struct {
	Dir           string
	Logger        *slog.Logger
	SnapshotBytes int64 // the limit of NewLog
	Restoring     bool  // open the directory even if its restore is not finished

	OpenStorage func(Options) (Storage, error) // for tests; nil for OpenStorage
}

// Storage has the stores of raft. A write returns when it is on disk.
type Storage struct {
	Logs            raft.LogStore
	Stable          raft.StableStore
	Snapshots       raft.SnapshotStore
	WaitingForSpace func() bool // reports whether a write is being repeated because the disk is full; nil for never
	Lost            func() bool // see Disk.IsGone; nil for never
	Close           func() error
}

// Open opens a data directory and checks its content.
func Open(options Options) (*Disk, error) {
	open := OpenStorage
	if options.OpenStorage != nil {
		open = options.OpenStorage
	}
	storage, err := open(options)
	if err != nil {
		return nil, err
	}
	d := &Disk{Storage: storage, Log: NewLog(storage.Logs, options.SnapshotBytes), Process: rand.Uint64()}
	d.Log.Jitter = 0.7 + 0.3*rand.Float64()
	err = d.check(options)
	if err == nil {
		d.Terms, err = raftfix.NewTerms(storage.Stable)
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// OpenStorage opens the files in a data directory, and locks it.
func OpenStorage(options Options) (_ Storage, err error) {
	if !options.Restoring {
		if err := checkRestored(options.Dir); err != nil {
			return Storage{}, err
		}
	}
	logDir := filepath.Join(options.Dir, "log")
	if err := os.MkdirAll(logDir, 0o700); err != nil {
		return Storage{}, unusable(options.Dir, "made", err)
	}
	lock, err := lockDir(options.Dir)
	if err != nil {
		return Storage{}, err
	}
	defer func() {
		if err != nil {
			lock.Close()
		}
	}()
	if err := checkMetadata(logDir); err != nil {
		return Storage{}, Damaged(logDir, err)
	}
	log, err := walfix.Open(logDir, options.Logger, raftfix.Logger(options.Logger))
	if err != nil {
		return Storage{}, Damaged(logDir, err)
	}
	if log.Torn > 0 {
		options.Logger.Warn("the log ends in a write that a crash has cut off; it was never answered, and is left out", "bytes", log.Torn)
	}
	// Raft would create this directory readable for all users of the machine.
	if err := os.MkdirAll(filepath.Join(options.Dir, "snapshots"), 0o700); err != nil {
		log.Close()
		return Storage{}, unusable(options.Dir, "made", err)
	}
	snapshots, err := raftfix.OpenSnapshots(options.Dir, options.Logger)
	if err != nil {
		log.Close()
		return Storage{}, fmt.Errorf("the snapshots in %s cannot be used: %w", options.Dir, err)
	}
	return Storage{log, log, snapshots, log.WaitingForSpace, newLostCheck(options.Dir), func() error {
		return errors.Join(log.Close(), lock.Close())
	}}, nil
}
