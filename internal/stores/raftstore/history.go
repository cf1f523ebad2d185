package raftstore

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"holdfast/internal/platform/durable"
)

// Each node keeps the history of locks in a file, in addition to the log and the snapshots. It writes the file with each
// snapshot, and when the store closes. After a restart, the rest of the history comes from the log, which has all entries since
// the last snapshot. Only the history depends on the file.

func (s *Store) historyFile() string { return filepath.Join(s.options.Dir, "history") }

// readHistory reads the file. It must be called before the table is read, so that the history knows which commands are applied
// again.
func (s *Store) readHistory() {
	if s.options.Dir == "" || s.options.HistoryBytes < 0 {
		return
	}
	file, err := os.ReadFile(s.historyFile())
	if err == nil {
		err = s.engine.LoadHistory(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.options.Logger.Warn("the history of earlier locks cannot be read; it begins anew", "file", s.historyFile(), "error", err)
	}
}

func (s *Store) writeHistory() {
	if s.options.Dir == "" || s.options.HistoryBytes < 0 || s.disk.IsLost() {
		return
	}
	err := durable.Replace(s.historyFile(), func(w io.Writer) error {
		return s.engine.SaveHistory(&halfSpeedWriter{Writer: w, began: time.Now(), throttleDisk: true})
	})
	if err != nil {
		s.options.Logger.Warn("the history of locks cannot be written; after a restart, a part of it may be missing", "file", s.historyFile(), "error", err)
	}
}
