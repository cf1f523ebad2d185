package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// IsReadOnly reports whether err, returned by Open, suggests that the data directory cannot be
// written but may still be readable.
func IsReadOnly(err error) bool {
	return errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EIO) || isFull(err)
}

// CopyReadOnly copies an unwritable data directory to a temporary directory and returns its path.
// The copy is needed because opening the log and the snapshots writes to them. The caller must
// delete it.
func CopyReadOnly(dir string) (to string, err error) {
	// Fail if another process has locked the directory. A server may still be running in it, even
	// though the disk has become read-only.
	lock, err := os.Open(filepath.Join(dir, "LOCK"))
	if err == nil {
		defer lock.Close()
		if err := lockFile(lock); errors.Is(err, errLocked) {
			return "", lockError(dir, err)
		}
	}
	to, err = os.MkdirTemp("", "holdfast-backup-")
	if err != nil {
		return "", errNoCopy(dir, err)
	}
	if err := copyState(to, dir); err != nil {
		return "", errors.Join(errNoCopy(dir, err), os.RemoveAll(to))
	}
	return to, nil
}

// copyState copies only the log and the snapshots, skipping unrelated files.
func copyState(to, from string) error {
	for _, name := range []string{"log", "snapshots"} {
		err := os.CopyFS(filepath.Join(to, name), os.DirFS(filepath.Join(from, name)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return checkRestored(from)
}

func errNoCopy(dir string, err error) error {
	return fmt.Errorf("nothing can be written in the data directory %s, and it cannot be copied to the directory for temporary files: %w; "+
		"TMPDIR can name another one, with room for all that the data directory holds", dir, err)
}
