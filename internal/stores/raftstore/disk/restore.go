package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"holdfast/internal/platform/durable"
)

// restoringFile exists in a data directory until the whole backup is restored.
const restoringFile = "restoring"

// BeginRestore creates a data directory that cannot be opened before EndRestore. It refuses a directory with any content: a
// backup must not be mixed with another state.
func BeginRestore(dir string) error {
	switch empty, err := IsEmpty(dir); {
	case err != nil:
		return unusable(dir, "read", err)
	case !empty:
		return fmt.Errorf("the data directory %s is not empty; restore into a new one", dir)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return unusable(dir, "made", err)
	}
	if err := durable.WriteFile(filepath.Join(dir, restoringFile), nil); err != nil {
		return unusable(dir, "written", err)
	}
	return nil
}

// EndRestore removes restoringFile. After an error, a power cut may restore the file, which would prevent a later start.
//
// If root has restored the backup, EndRestore changes the owner of the files to that of the directory, since the server runs as
// that user.
func EndRestore(dir string) error {
	if err := chownToDirOwner(dir); err != nil {
		return err
	}
	return errors.Join(os.Remove(filepath.Join(dir, restoringFile)), durable.SyncDir(dir))
}

// checkRestored returns an error if the restore of the directory was not finished.
func checkRestored(dir string) error {
	switch _, err := os.Stat(filepath.Join(dir, restoringFile)); {
	case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ENOTDIR): // creating the directory returns an error that explains this
		return nil
	case err != nil:
		return unusable(dir, "read", err)
	}
	return fmt.Errorf("the restore into the data directory %s was not finished; remove it, and restore the backup again", dir)
}

// IsEmpty reports whether a directory is missing, or has only what mkfs puts into the root of a new file system.
func IsEmpty(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	for _, entry := range entries {
		if entry.Name() != "lost+found" || !entry.IsDir() {
			return false, err
		}
	}
	return err == nil, err
}
