package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft-wal/metadb"
)

// A process goes on writing to files that were removed, moved or covered by a mount, without an error. The next start would not find
// them. Besides, it creates and removes other files by their path, which may lead to the files of another server by then.

// IsGone reports whether the path of the data directory no longer leads to the files that are open.
func (d *Disk) IsLost() bool { return d.Lost != nil && d.Lost() }

// goneFrom returns the function for Storage.Gone. It watches a file that stays as long as the directory is in use, and which bbolt locks.
// An error that does not say that the file is missing counts as no change. Nothing is watched if the absolute path cannot be followed, or
// if the file seems to be another one each time, as on some network file systems.
func newLostCheck(dir string) func() bool {
	path := filepath.Join(dir, "log", metadb.FileName)
	if absolute, err := filepath.Abs(path); err == nil { // the working directory may be moved, too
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
