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

// newLostCheck returns the function for Storage.Lost. The function watches the log's metadata file,
// which bbolt keeps open and locked while the directory is in use. Errors other than a missing file
// do not count as a loss.
//
// newLostCheck returns nil if the absolute path is inaccessible, or if the file has no stable
// identity, as on some network file systems.
func newLostCheck(dir string) func() bool {
	path := filepath.Join(dir, "log", metadb.FileName)
	if absolute, err := filepath.Abs(path); err == nil { // the working directory might be moved as well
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
