package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft-wal/metadb"
)

// The data directory can be removed, moved or covered by a mount while the store is running. That
// is dangerous in two ways:
//
//  - Writes to the open files keep succeeding, but the next start will not find the data.
//  - The store creates and removes files by path, and the path may now lead to another server's
//    files.

// IsLost reports whether the data directory's path no longer leads to the files that are open.
func (d *Disk) IsLost() bool { return d.Lost != nil && d.Lost() }

// newLostCheck returns the function for Storage.Lost, which reports whether the data directory dir
// has been removed or replaced.
//
// The function checks that the path of the log's metadata file still leads to the same file. That
// file is suitable because bbolt keeps it open and locked while the directory is in use. A missing
// file counts as a loss, but other errors do not.
//
// newLostCheck returns nil if the check cannot work. Either the file's absolute path is
// inaccessible, or the file has no stable identity, as on some network file systems.
func newLostCheck(dir string) func() bool {
	path := filepath.Join(dir, "log", metadb.FileName)
	// Use an absolute path. If the working directory were moved together with the data directory, a
	// relative path would still lead to the file, and the move would go unnoticed.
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
