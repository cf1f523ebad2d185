package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft-wal/metadb"
)

// Writes to an open file keep succeeding after the file is removed, moved or covered by a mount,
// but the next start will not find the data. The store also creates and removes files by path, and
// that path may by then lead to another server's files.

// IsLost reports whether the data directory's path no longer leads to the files that are open.
func (d *Disk) IsLost() bool { return d.Lost != nil && d.Lost() }

// newLostCheck returns a function, for use as Storage.Lost, that reports whether the data directory
// dir has been removed or replaced. The function checks that the log's metadata file is still the
// same file. It uses that file because bbolt keeps it open and locked while the directory is in
// use. Errors other than a missing file do not count as a loss.
//
// newLostCheck returns nil if such a check is impossible: the file's absolute path is inaccessible,
// or the file has no stable identity, as on some network file systems.
func newLostCheck(dir string) func() bool {
	path := filepath.Join(dir, "log", metadb.FileName)
	// Use an absolute path, because a relative one would still lead to the file after the working
	// directory had been moved together with the data directory.
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	opened, err := os.Stat(path)
	if again, _ := os.Stat(path); err != nil || again == nil || !os.SameFile(opened, again) {
		return nil
	}
	return func() bool {
		is, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || err == nil && !os.SameFile(opened, is)
	}
}
