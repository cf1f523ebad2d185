package walfix

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"holdfast/internal/platform/durable"
)

// metaStore is the list of the files of a log. Load also checks the newest file, and repairs it after a crash.
type metaStore struct {
	metadb.BoltMetaDB
	torn int // the number of bytes of an unfinished write that Load has removed

	closing  context.Context // ends the repetition of failed writes; nil for no repetition
	logger   *slog.Logger
	write    func(types.PersistentState) error // for tests; nil for that of BoltMetaDB
	tail     uint64                            // ID of the current file, to which entries are written
	retrying atomic.Bool                       // a failed write is being repeated
}

// CommitState records the list of the files.
//
// When a file is full, raft-wal v0.4.2 seals it, records that, and begins the next file. If recording fails, it continues to use
// the sealed file, which accepts no more entries, until a restart. So CommitState repeats this write until it succeeds. All other
// writes may fail: they precede any change.
func (m *metaStore) CommitState(state types.PersistentState) error {
	write := m.write
	if write == nil {
		write = m.BoltMetaDB.CommitState
	}
	err := write(state)
	if err != nil && m.closing != nil && m.sealsTail(state) {
		m.retrying.Store(true)
		defer m.retrying.Store(false)
		err = durable.Retry(m.closing, m.logger, func() error { return write(state) })
	}
	if n := len(state.Segments); err == nil && n > 0 {
		m.tail = state.Segments[n-1].ID
	}
	return err
}

// sealsTail reports whether a new state seals the current file.
func (m *metaStore) sealsTail(state types.PersistentState) bool {
	return slices.ContainsFunc(state.Segments, func(s types.SegmentInfo) bool { return s.ID == m.tail && !s.SealTime.IsZero() })
}

func (m *metaStore) Load(dir string) (state types.PersistentState, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil { // bbolt v1.3.6 follows any offset that a damaged file contains
			err = fmt.Errorf("%s is damaged", metadb.FileName)
		}
	}()
	state, err = m.BoltMetaDB.Load(dir)
	if !durable.SyncsDirs && errors.Is(err, fs.ErrPermission) {
		state, err = m.BoltMetaDB.Load(dir) // the file was created, and only the directory could not be synced
	}
	if err != nil || len(state.Segments) == 0 {
		return state, err
	}
	newest := &state.Segments[len(state.Segments)-1]
	m.tail = newest.ID
	if !newest.SealTime.IsZero() {
		return state, nil
	}
	name := filepath.Join(dir, segment.FileName(*newest))
	complete, rest, err := scan(name)
	if errors.Is(err, os.ErrNotExist) {
		return state, nil // a crash prevented its creation
	}
	if err != nil {
		return state, err
	}
	if hasCompleteWrite(rest) {
		return state, errDamaged(name, complete.end)
	}
	if m.torn = len(bytes.TrimRight(rest, "\x00")); m.torn > 0 {
		if err := zeroRange(name, complete.end, m.torn); err != nil {
			return state, err
		}
	}
	if complete.index == 0 {
		return state, nil
	}
	// The file is full, but a crash prevented the record of that. Raft-wal would neither write to it nor begin another file.
	newest.SealTime, newest.IndexStart, newest.MaxIndex = time.Now(), uint64(complete.index), newest.BaseIndex+uint64(complete.entries)-1
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: newest.MaxIndex + 1, MinIndex: newest.MaxIndex + 1,
		SizeLimit: newest.SizeLimit, Codec: newest.Codec, CreateTime: time.Now(),
	})
	state.NextSegmentID++
	m.tail = state.Segments[len(state.Segments)-1].ID
	return state, m.BoltMetaDB.CommitState(state)
}

// zeroRange overwrites a part of a file with zeros. Raft-wal treats a file as full if a crash has left a part of the write that
// would have filled it.
func zeroRange(name string, at, length int) error {
	file, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(make([]byte, length), int64(at))
	return errors.Join(err, durable.Sync(file), file.Close())
}

func errDamaged(name string, end int) error {
	return fmt.Errorf("%s is damaged after byte %d", filepath.Base(name), end)
}
